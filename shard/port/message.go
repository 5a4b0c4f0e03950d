package port

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// rpcBackoffMin and rpcBackoffMax are the initial and maximum backoff for resending an RPC. A
	// request can take longer than the backoff when the disk is busy, so the receiver recognizes a
	// retry and continues the work that it has started.
	rpcBackoffMin = 200 * time.Millisecond
	rpcBackoffMax = 5 * time.Second

	// An RPC that gets NOT_LEADER is resent after rpcRedirectWait, because a planned change of leader takes
	// only milliseconds. The wait doubles with every second attempt, until the normal backoff takes over.
	rpcRedirectWait = 2 * time.Millisecond
	rpcRedirectsMax = 14

	// pendingRPCsMax is the number of pending RPCs that CanSendRPC allows.
	pendingRPCsMax = 1024

	// messagesWaitingMax limits the messages waiting for room in a ring. Further messages are
	// dropped, and recovered by retrying the RPC.
	messagesWaitingMax = 2 * pendingRPCsMax
)

// messages holds a shard's outgoing messages, to other shards and to itself.
//
// Invariant: rpcs holds exactly the pending RPCs, keyed by request ID.
type messages struct {
	rpcs     map[uint64]*RPC
	lastID   uint64                   // of the newest RPC
	waiting  core.Queue[mail.Message] // messages waiting for room in a ring
	loopback core.Queue[mail.Message] // messages to this shard
	out      mail.Message             // passed by reference; a message on the stack would escape
}

// init uses the wall clock as the first RPC ID, so that a late response to an RPC from before a
// restart matches no current RPC.
func (m *messages) init(wall int64) {
	m.rpcs, m.lastID = make(map[uint64]*RPC), uint64(wall)
}

// RPC is a request to a shard that is resent until it gets a response. The caller embeds or
// keeps it, and can reuse it once it has finished.
type RPC struct {
	shard     *Shard // nil while the RPC is not in use
	handler   RPCHandler
	message   mail.Message
	timer     Timer
	backoff   time.Duration // before it is sent again
	redirects int           // NOT_LEADER responses so far, up to rpcRedirectsMax
}

// RPCHandler receives the response to an RPC.
type RPCHandler interface {
	// OnResponse handles the response. The RPC has finished and can be reused immediately.
	OnResponse(response *mail.Message)
}

// Address returns this shard's address.
func (s *Shard) Address() mail.Address {
	return mail.Address{Node: s.Options.Rules.Node, Shard: s.Options.Shard}
}

// AddressOf returns the shard that leads a partition. A deleted partition maps to this node.
func (s *Shard) AddressOf(id core.PartitionID) mail.Address {
	own := s.Options.Rules.Node
	if s.Options.Cluster != nil {
		if leader, _ := s.Ports.Members.Load().Leader(id); leader != 0 && leader != own {
			return s.AddressAt(leader, id)
		}
	}
	return s.LocalAddress(id)
}

// LocalAddress returns the shard of this node that has, or would have, a partition.
func (s *Shard) LocalAddress(id core.PartitionID) mail.Address {
	if s.Ports.Shards == nil {
		return mail.Address{Node: s.Options.Rules.Node, Shard: core.ShardOf(id, s.Options.Shards)}
	}
	return mail.Address{Node: s.Options.Rules.Node, Shard: s.Ports.Shards.Shard(id, s.Options.Shards)}
}

// Elsewhere reports whether this node has placed a partition on another shard, or is moving it.
func (s *Shard) Elsewhere(id core.PartitionID) bool {
	if s.Ports.Shards == nil || id == 0 {
		return false
	}
	shard, placed := s.Ports.Shards.Lookup(id)
	return placed && shard != s.Options.Shard || id == s.InTransit
}

// AddressAt returns the shard of the given node that has, or would have, a partition. For another node,
// that is the default shard, and the node passes the message on.
func (s *Shard) AddressAt(node core.NodeID, id core.PartitionID) mail.Address {
	if node == s.Options.Rules.Node { // the metadata may have an outdated shard count
		return s.LocalAddress(id)
	}
	if b := core.FindBroker(s.Ports.Members.Load().Brokers(), node); b != nil {
		return mail.Address{Node: node, Shard: core.ShardOf(id, max(1, b.Shards))}
	}
	return mail.Address{Node: node}
}

// Addresses returns all shards that may lead partitions in the given view.
func (s *Shard) Addresses(view core.View) (list []mail.Address) {
	add := func(node core.NodeID, shards int) {
		for i := range shards {
			list = append(list, mail.Address{Node: node, Shard: core.ShardID(i)})
		}
	}
	add(s.Options.Rules.Node, s.Options.Shards)
	if s.Options.Cluster == nil {
		return list
	}
	for _, b := range view.Brokers() {
		if b.Leaders > 0 && b.ID != s.Options.Rules.Node {
			add(b.ID, b.Shards)
		}
	}
	return list
}

// TracksGroupTopics reports whether groups and their messages may have a mail.TopicFilter.
func (s *Shard) TracksGroupTopics() bool {
	return s.Options.Cluster != nil && s.HasView()
}

// IndexesOffsets reports whether coordinators keep track of the partitions in which groups have offsets.
func (s *Shard) IndexesOffsets() bool {
	return s.Options.Cluster != nil && s.HasView()
}

// CanSendRPC reports whether there is room for another RPC. Callers that send many must wait until
// there is.
func (s *Shard) CanSendRPC() bool { return len(s.messages.rpcs) < pendingRPCsMax }

// SkipRPCIDs makes the IDs of later RPCs higher than another shard's ID. Receivers such as a queue group's limiter
// order a partition's requests by their IDs, so those must keep rising when the partition changes shards.
func (s *Shard) SkipRPCIDs(id uint64) { s.messages.lastID = max(s.messages.lastID, id) }

// PendingRPCs returns the number of pending RPCs.
func (s *Shard) PendingRPCs() int { return len(s.messages.rpcs) }

// SendRPC sends an RPC, and retries it until it gets a response. An RPC for a partition goes to
// that partition's current leader, and any other goes to m.To.
func (s *Shard) SendRPC(q *RPC, handler RPCHandler, m *mail.Message) {
	core.Assert(q.shard == nil, "a request to another shard must finish before it is reused")
	s.messages.lastID++
	q.shard, q.handler, q.message, q.backoff = s, handler, *m, rpcBackoffMin
	q.message.From, q.message.RequestID = s.Address(), s.messages.lastID
	s.messages.rpcs[q.message.RequestID] = q
	q.send()
}

func (q *RPC) send() {
	s := q.shard
	if q.message.Partition != 0 && q.message.Kind.Routable() {
		q.message.To = s.AddressOf(q.message.Partition)
	} else if q.message.Kind.ForLocalReplica() {
		q.message.To = s.LocalAddress(q.message.Partition)
	}
	s.Wheel.Arm(&q.timer, q, s.Now+int64(q.backoff))
	q.backoff = min(2*q.backoff, rpcBackoffMax)
	s.SendMessage(&q.message)
}

// ResendRPCs resends the RPCs that were last sent to the given nodes, and restarts their backoff. The links to those
// nodes are cut, so the new attempts go through a third node. An attempt that is due sooner stays scheduled.
func (s *Shard) ResendRPCs(nodes []core.NodeID) {
	var ids []uint64
	for id, q := range s.messages.rpcs {
		if slices.Contains(nodes, q.message.To.Node) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		q := s.messages.rpcs[id]
		next := min(q.timer.dueAt(), s.Now+int64(rpcBackoffMin))
		q.send()
		q.backoff = rpcBackoffMin
		s.Wheel.Arm(&q.timer, q, next)
	}
}

// Expire resends the RPC.
func (q *RPC) Expire() { q.send() }

// Cancel cancels an RPC. It does nothing if the RPC has already finished.
func (q *RPC) Cancel() {
	if s := q.shard; s != nil {
		s.Wheel.Disarm(&q.timer)
		delete(s.messages.rpcs, q.message.RequestID)
		*q = RPC{}
	}
}

// OnResponse passes a response to its handler. A response to a finished or canceled RPC is dropped.
// NOT_LEADER and SHUTTING_DOWN leave the RPC pending, so it is resent to the partition's leader at
// that time.
func (s *Shard) OnResponse(response *mail.Message) {
	q := s.messages.rpcs[response.RequestID]
	if q != nil && response.Code == proto.CodeNotLeader && q.redirects < rpcRedirectsMax {
		q.backoff = rpcBackoffMin
		s.Wheel.Arm(&q.timer, q, s.Now+int64(rpcRedirectWait)<<(q.redirects/2))
		q.redirects++
	}
	if q == nil || response.Code == proto.CodeNotLeader || response.Code == proto.CodeShuttingDown {
		return
	}
	handler := q.handler
	q.Cancel()
	handler.OnResponse(response)
}

// Caller identifies an RPC that this shard has received. A retry has the same Caller.
type Caller struct {
	From      mail.Address
	RequestID uint64
}

// CallerOf returns the Caller of an RPC.
func CallerOf(r *mail.Message) Caller { return Caller{r.From, r.RequestID} }

// RespondToRPC responds to a shard's RPC.
func (s *Shard) RespondToRPC(to mail.Address, requestID uint64, response mail.Message) {
	s.messages.out = response
	m := &s.messages.out
	m.Kind, m.From, m.To, m.RequestID = mail.MessageResponse, s.Address(), to, requestID
	s.SendMessage(m)
}

// SendMessage sends a message, or keeps a copy until there is room. A message to this shard is queued too,
// so it is never received reentrantly.
func (s *Shard) SendMessage(m *mail.Message) {
	switch {
	case m.To == s.Address():
		s.messages.loopback.Push(*m)
	case s.Ports.Out.Message(m):
	case s.messages.waiting.Len() < messagesWaitingMax:
		s.messages.waiting.Push(*m)
	}
}

// sendMessages retries the messages that did not fit. It does not preserve their order, so one full
// ring does not block the others.
func (s *Shard) sendMessages() {
	for n := s.messages.waiting.Len(); n > 0; n-- {
		s.messages.out = s.messages.waiting.Pop()
		if !s.Ports.Out.Message(&s.messages.out) {
			s.messages.waiting.Push(s.messages.out)
		}
	}
}

// HasPendingMessages reports whether any messages are waiting for room or addressed to this shard.
func (s *Shard) HasPendingMessages() bool {
	return s.messages.waiting.Len()+s.messages.loopback.Len() > 0
}

// ReceiveLoopback delivers the messages that this shard has sent to itself, for one slice. It continues
// while messagesWaitingMax are left, which bounds the queue.
func (s *Shard) ReceiveLoopback(receive func(*mail.Message)) {
	queue := &s.messages.loopback
	if queue.Len() == 0 {
		return
	}
	for slice := s.BeginSlice(ForegroundSlice); queue.Len() > 0; {
		m := queue.Pop()
		if receive(&m); queue.Len() < messagesWaitingMax && slice.Over() {
			return
		}
	}
}
