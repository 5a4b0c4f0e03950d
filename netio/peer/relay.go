package peer

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// While the link between two nodes is cut, their shards' RPCs and responses go through a third node. That node keeps
// nothing, and drops a message that it can't forward at once. RPCs are retried, and may be late, duplicated or reordered
// anyway, so a wrong choice of route only costs time.

// envelopeBytes is the size of the fields before the body in a mail.MessageRelay.
const envelopeBytes = 30

const _ = uint(link.BodyBytesMax - envelopeBytes - mail.MessageBodyBytesMax)

// envelope is the body of a mail.MessageRelay. All integers are big-endian.
//
//	from node u32 | from shard u16 | to node u32 | to shard u16 | kind u16 | sender's directory ID 16 | body
type envelope struct {
	link.Message
	directory link.DirectoryID
}

func (e *envelope) encode() []byte {
	b := make([]byte, 0, envelopeBytes+len(e.Body))
	for _, address := range []link.Address{e.From, e.To} {
		b = binary.BigEndian.AppendUint32(b, uint32(address.Node))
		b = binary.BigEndian.AppendUint16(b, uint16(address.Shard))
	}
	b = binary.BigEndian.AppendUint16(b, uint16(e.Kind))
	return append(append(b, e.directory[:]...), e.Body...)
}

func parseEnvelope(b []byte) (e envelope, ok bool) {
	d := core.Decoder{Rest: b}
	e.From = link.Address{Node: core.NodeID(d.U32()), Shard: core.ShardID(d.U16())}
	e.To = link.Address{Node: core.NodeID(d.U32()), Shard: core.ShardID(d.U16())}
	e.Kind = link.MessageKind(d.U16())
	copy(e.directory[:], d.Take(len(e.directory)))
	e.Body = d.Rest
	return e, !d.Failed && isRelayable(mail.MessageKind(e.Kind))
}

// isRelayable reports whether messages of a kind may go through a third node. Those that manage the cluster may not,
// because Raft and the controller judge a node by its direct connection.
func isRelayable(kind mail.MessageKind) bool {
	switch kind {
	case mail.MessageConsensus, mail.MessageNodeStart, mail.MessageReplicaReport, mail.MessageReplicaCommand,
		mail.MessageToken, mail.MessageMemory:
		return false
	}
	return kind.Routable()
}

// isCut reports whether this node has no control connection to another, or either finds the other silent.
func (r *Router) isCut(node core.NodeID) bool {
	return r.controlConnection(node) == nil || slices.Contains(r.options.Mail.Members.Failures.Verdict().Cut, node)
}

// detour returns the connection to a third node that can pass messages on to the given one. It returns nil if the
// direct link works, or if no other node hears that node either.
func (r *Router) detour(to core.NodeID) *link.Session {
	if !r.isCut(to) {
		return nil
	}
	for _, l := range r.links {
		third := l.Node
		if r.isCut(third) || !r.Peers.Liveness.Hears(third, to) || r.detector.FindsSilent(third, to) {
			continue
		}
		if c := r.controlConnection(third); r.isMember(c.Peer()) && !c.Peer().Recovering {
			return c
		}
	}
	return nil
}

// sendRelayed sends a shard's message through a third node if it needs a detour, and reports whether it does.
func (r *Router) sendRelayed(from core.ShardID, m *mail.Message) bool {
	c := r.detour(m.To.Node)
	if c == nil || !isRelayable(m.Kind) {
		return false
	}
	e := envelope{link.Message{From: link.Address{Node: r.options.Node, Shard: from}, To: link.Address(m.To),
		Kind: link.MessageKind(m.Kind), Body: m.Body}, r.options.DirectoryID}
	c.SendMessage(from, 0, link.MessageKind(mail.MessageRelay), e.encode())
	return true
}

// receiveRelayed delivers or forwards a mail.MessageRelay, and reports whether a shard has it now. Both the sender and
// the node that forwards it must be members. Only the sender's own messages are forwarded, so none can circle.
func (r *Router) receiveRelayed(s *link.Session, m *link.Message) bool {
	e, ok := parseEnvelope(m.Body)
	switch {
	case !ok:
		r.log.Warn("dropped a message from another node", "node", int(m.From.Node), "error", mail.ErrMessage)
	case e.From.Node == r.options.Node: // the response would stay on this node, where shard numbers aren't checked
	case !r.isMember(s.Peer()) || !r.isMember(&link.Hello{Node: e.From.Node, DirectoryID: e.directory}):
	case e.To.Node == r.options.Node:
		return int(e.To.Shard) < len(r.shards) && r.receive(&e.Message, delivery{s, m.From.Shard, m.Cost})
	case e.From.Node == s.Peer().Node:
		if c := r.controlConnection(e.To.Node); c != nil {
			c.SendMessage(0, 0, m.Kind, m.Body)
		}
	}
	return false
}
