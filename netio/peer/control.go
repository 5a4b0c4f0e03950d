package peer

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// delivery tracks a message in a shard's ring buffer. Once the shard has consumed the message, the
// sender gets back the flow control credit that it used.
type delivery struct {
	session *link.Session // nil for a local message
	from    core.ShardID
	cost    int
}

// isMetadataMessage reports whether messages of a kind are for the metadata Raft group. They go to
// its shard, and are accepted even from nodes that are not in the metadata, which may be joining or
// have newer metadata than this node.
func isMetadataMessage(kind mail.MessageKind) bool {
	return kind == mail.MessageConsensus || kind == mail.MessageNodeStart
}

// sendMessages sends the messages in a shard's ring. A message that cannot be sent is dropped, and
// senders that need a response retry.
func (r *Router) sendMessages(from core.ShardID) {
	out := r.shards[from].Out
	for range out.Len() {
		m, _ := out.Pop()
		if m.To.Node != 0 {
			if !r.sendRelayed(from, &m) {
				sendMessage(r.controlConnection(m.To.Node), from, &m)
			}
			continue
		}
		for _, c := range slices.Clone(r.open) { // broadcast to all connected nodes
			if c == r.controlConnection(c.Peer().Node) {
				sendMessage(c, from, &m)
			}
		}
	}
}

// controlConnection returns the control connection to a node, preferring the one that this node
// dialed. It returns nil if there is none.
func (r *Router) controlConnection(node core.NodeID) (found *link.Session) {
	for _, c := range r.open {
		if c.Peer().Node == node && (found == nil || c.Dialed()) {
			found = c
		}
	}
	return found
}

func sendMessage(c *link.Session, from core.ShardID, m *mail.Message) {
	if c == nil {
		return
	}
	to := m.To.Shard
	if isMetadataMessage(m.Kind) {
		to = core.ShardOf(core.MetadataPartition, c.Peer().Shards)
	}
	if int(to) < c.Peer().Shards {
		c.SendMessage(from, to, link.MessageKind(m.Kind), m.Body)
	}
}

// Message is called with a message from a shard on another node, and passes it to a local shard.
func (r *Router) Message(s *link.Session, m *link.Message) {
	delivered := false
	switch kind := mail.MessageKind(m.Kind); {
	case kind == mail.MessageRelay:
		delivered = r.receiveRelayed(s, m)
	case kind == mail.MessageToken:
		if decoded, ok := r.parse(m); ok {
			r.recordToken(s.Peer(), decoded.Body)
		}
	case isMetadataMessage(kind) || r.isMember(s.Peer()):
		delivered = r.receive(m, delivery{s, m.From.Shard, m.Cost})
	}
	if !delivered {
		s.Release(m.From.Shard, m.Cost)
	}
}

// parse decodes a message, and logs it if it is invalid.
func (r *Router) parse(m *link.Message) (mail.Message, bool) {
	decoded, err := mail.ParseMessage(mail.MessageKind(m.Kind), mail.Address(m.From),
		mail.Address(m.To), m.Body)
	if err != nil {
		r.log.Warn("dropped a message from another node", "node", int(m.From.Node), "error", err)
	}
	return decoded, err == nil
}

// receive passes a message to its shard, and reports whether the message was valid and there was room.
func (r *Router) receive(m *link.Message, t delivery) bool {
	decoded, ok := r.parse(m)
	if !ok {
		return false
	}
	if id, shards := decoded.Subject(), r.options.Mail.Partitions; id != 0 && shards != nil {
		decoded.To.Shard = shards.Shard(id, len(r.shards)) // the sender knows only the default shard
	}
	return r.deliver(&decoded, t)
}

// notifyMetadata sends a connection event to the metadata shard.
func (r *Router) notifyMetadata(m *mail.Message) {
	m.To = mail.Address{Node: r.options.Node, Shard: r.metadataShard}
	r.deliver(m, delivery{})
}

func (r *Router) deliver(m *mail.Message, t delivery) bool {
	r.releaseCredit()
	to := &r.shards[m.To.Shard]
	if !to.In.Push(*m) {
		return false
	}
	r.deliveries[m.To.Shard].Push(t)
	to.Shard.Kick()
	return true
}

// releaseCredit returns the credit of the messages that shards have consumed.
func (r *Router) releaseCredit() {
	for i := range r.deliveries {
		for in := &r.deliveries[i]; in.Len() > r.shards[i].In.Len(); {
			if t := in.Pop(); t.session != nil && t.session.Open() {
				t.session.Release(t.from, t.cost)
			}
		}
	}
}

// Pinged reports a peer's liveness to the shards.
func (r *Router) Pinged(s *link.Session, p *link.Ping) {
	if r.cluster == (link.ClusterID{}) && s.Peer().Cluster != r.cluster {
		// This node has not joined a cluster, but a cluster member is pinging it. That cluster
		// expects a member at this address, so ask to join it.
		r.notifyMetadata(&mail.Message{Kind: mail.MessageJoin})
	}
	if !s.IsHeartbeat() || s.Peer().Recovering { // it serves nothing, so it counts as down
		return
	}
	heard := make([]byte, 0, 4*len(p.Heard))
	for _, node := range p.Heard {
		heard = binary.BigEndian.AppendUint32(heard, uint32(node))
	}
	r.notifyMetadata(&mail.Message{Kind: mail.MessageAlive, From: mail.Address{Node: s.Peer().Node},
		Body: heard})
	if slices.Contains(p.Heard, r.options.Node) && r.isMember(s.Peer()) {
		r.notifyAlive(s.Peer().Node)
	}
}

// notifyAlive tells every shard that a node is alive and can hear this one.
func (r *Router) notifyAlive(node core.NodeID) {
	for i := range r.inboxes {
		if in := &r.inboxes[i]; in.backlog() == 0 {
			in.put(mail.Packet{Kind: mail.PacketAlive, Peer: link.Address{Node: node}})
			if in.flush() {
				in.link.Shard.Kick()
			}
		}
	}
}
