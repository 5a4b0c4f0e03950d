package peer

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// taken tracks a message in a shard's ring. Its credit is released once the shard has consumed it.
type taken struct {
	session *link.Session // nil for a local message
	from    core.ShardID
	cost    int
}

// ofGroup reports whether messages of a kind are for the metadata group. They go to its shard, and
// are accepted even from nodes that are not in the metadata, which may be joining or have newer
// metadata than this node.
func ofGroup(kind mail.MessageKind) bool {
	return kind == mail.MessageConsensus || kind == mail.MessageNodeStart
}

// sendMessages sends the messages in a shard's ring. A message that cannot be sent is dropped, and
// senders that need a response retry.
func (r *Router) sendMessages(from core.ShardID) {
	out := r.shards[from].Out
	for range out.Len() {
		m, _ := out.Pop()
		if m.To.Node != 0 {
			sendMessage(r.control(m.To.Node), from, &m)
			continue
		}
		for _, c := range slices.Clone(r.open) { // broadcast to all connected nodes
			if c == r.control(c.Peer().Node) {
				sendMessage(c, from, &m)
			}
		}
	}
}

// control returns the control connection to a node, preferring the one that this node dialed. It
// returns nil if there is none.
func (r *Router) control(node core.NodeID) (found *connection) {
	for _, c := range r.open {
		if c.Shard() == link.Control && c.Peer().Node == node && (found == nil || c.Dialed()) {
			found = c
		}
	}
	return found
}

func sendMessage(c *connection, from core.ShardID, m *mail.Message) {
	if c == nil {
		return
	}
	to := m.To.Shard
	if ofGroup(m.Kind) {
		to = core.ShardOf(core.MetadataPartition, c.Peer().Shards)
	}
	if int(to) < c.Peer().Shards {
		c.SendMessage(from, to, link.MessageKind(m.Kind), m.Body)
	}
}

func (r *Router) receiveMessage(s *link.Session, m *link.Message) {
	decoded, err := mail.ParseMessage(mail.MessageKind(m.Kind), mail.Address(m.From),
		mail.Address(m.To), m.Body)
	if err != nil {
		r.log.Warn("dropped a message from another node", "node", int(m.From.Node), "error", err)
	}
	if err == nil && decoded.Kind == mail.MessageToken {
		r.witness(s.Peer(), decoded.Body)
		s.Release(m.From.Shard, m.Cost)
		return
	}
	if err != nil || !ofGroup(decoded.Kind) && !r.bound(s.Peer()) ||
		!r.deliver(&decoded, taken{s, m.From.Shard, m.Cost}) {
		s.Release(m.From.Shard, m.Cost)
	}
}

// tell sends a connection event to the metadata shard.
func (r *Router) tell(m *mail.Message) {
	m.To = mail.Address{Node: r.options.Node, Shard: r.home}
	r.deliver(m, taken{})
}

func (r *Router) deliver(m *mail.Message, t taken) bool {
	r.release()
	to := &r.shards[m.To.Shard]
	if !to.In.Push(*m) {
		return false
	}
	r.intake[m.To.Shard].Push(t)
	to.Shard.Kick()
	return true
}

// release returns the credit of the messages that shards have consumed.
func (r *Router) release() {
	for i := range r.intake {
		for in := &r.intake[i]; in.Len() > r.shards[i].In.Len(); {
			if t := in.Pop(); t.session != nil && t.session.Open() {
				t.session.Release(t.from, t.cost)
			}
		}
	}
}

// Pinged reports a peer's liveness to the shards.
func (r *Router) Pinged(s *link.Session, p *link.Ping) {
	if r.cluster == (link.ClusterID{}) && s.Peer().Cluster != r.cluster {
		// A cluster keeps a connection to this empty node, so it expects a member at this address.
		r.tell(&mail.Message{Kind: mail.MessageJoin})
	}
	if !s.Pulse() || s.Peer().Recovering { // it serves nothing, so it counts as down
		return
	}
	heard := make([]byte, 0, 4*len(p.Heard))
	for _, node := range p.Heard {
		heard = binary.BigEndian.AppendUint32(heard, uint32(node))
	}
	r.tell(&mail.Message{Kind: mail.MessageHeard, From: mail.Address{Node: s.Peer().Node},
		Body: heard})
	if slices.Contains(p.Heard, r.options.Node) && r.bound(s.Peer()) {
		r.heard(s.Peer().Node)
	}
}

func (r *Router) ended(node core.NodeID) {
	r.tell(&mail.Message{Kind: mail.MessageEnded, From: mail.Address{Node: node}})
}
