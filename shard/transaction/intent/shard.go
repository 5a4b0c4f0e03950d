package intent

import (
	"container/list"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Counts are a shard's counters since startup.
type Counts struct {
	JoinsRejected uint64
	SelfAborts    uint64 // intents that a partition aborted because no transaction included them
	AbortsInDoubt uint64 // the self-aborts that may have hidden committed work
}

// Shard holds what a shard's partitions share. It sends the joins of one turn to each coordinator
// in one request.
type Shard struct {
	*port.Shard
	Counts Counts
	// Dispatch passes a write that AwaitOwner has delayed to its partition.
	Dispatch func(*mail.Request)

	owners       ownerCache
	unchecked    uncheckedMemory
	coordinators [core.TransactionsPartitions]coordinator
	queued       int      // joins in all queues
	dirty        []*State // partitions with markers to write
	due          bool     // there is new work for Flush
}

// coordinator holds the joins for one partition of core.TransactionsTopic.
type coordinator struct {
	queue    list.List // of *intent
	requests int       // unanswered
	owners   ownerChecks
}

// joinRequest is a request to a coordinator.
type joinRequest struct {
	port.RPC
	shard   *Shard
	to      *coordinator
	intents []*intent
	waiting int // the intents that still want the response
}

// coordinatorOf returns an intent's coordinator. A made-up producer ID may name one that does not
// exist. Its join then goes to another coordinator, which does not know the ID and rejects it.
func (m *Shard) coordinatorOf(in *intent) *coordinator {
	return &m.coordinators[in.ID.Producer.ID.Coordinator()%core.TransactionsPartitions]
}

func (m *Shard) enqueue(in *intent) {
	in.queued, m.due = m.coordinatorOf(in).queue.PushBack(in), true
	m.queued++
}

func (m *Shard) dequeue(in *intent) {
	m.coordinatorOf(in).queue.Remove(in.queued)
	in.queued = nil
	m.queued--
}

// withdraw cancels an intent's join, if it has one.
func (m *Shard) withdraw(in *intent) {
	if in.queued != nil {
		m.dequeue(in)
	}
	if r := in.request; r != nil {
		in.request = nil
		if r.waiting--; r.waiting == 0 {
			r.Cancel()
			r.to.requests--
			m.due = m.due || m.queued > 0
		}
	}
}

// Busy reports whether Flush has new work.
func (m *Shard) Busy() bool { return m.due }

// Idle reports whether no marker or join is waiting for room.
func (m *Shard) Idle() bool { return len(m.dirty) == 0 && m.queued == 0 }

// Flush writes the pending markers and sends the queued joins.
func (m *Shard) Flush() {
	if m.due {
		m.sendOwnerChecks()
	}
	if m.due = false; m.Idle() {
		return
	}
	for i := 0; i < len(m.dirty); i++ { // a flush may add partitions
		m.dirty[i].flush()
	}
	m.dirty = slices.DeleteFunc(m.dirty, func(s *State) bool {
		s.dirty = s.unwritten.Len()+len(s.unsynced) > 0
		return !s.dirty
	})
	if m.queued == 0 {
		return
	}
	topic := TransactionsTopic(m.Shard)
	if topic == nil {
		return // this node's metadata is behind, so the joins stay queued
	}
	for i := range m.coordinators {
		c := &m.coordinators[i]
		for c.queue.Len() > 0 && c.requests < requestsPerCoordinatorMax && m.CanSendRPC() {
			m.send(c, topic.Partitions[i].ID)
		}
	}
}

// TransactionsTopic returns core.TransactionsTopic, or nil if this node does not know it.
func TransactionsTopic(m *port.Shard) *core.Topic {
	if t := m.FindTopic(core.TransactionsTopic); t != nil && len(t.Partitions) == core.TransactionsPartitions {
		return t
	}
	return nil
}

func (m *Shard) send(c *coordinator, partition core.PartitionID) {
	r := &joinRequest{shard: m, to: c}
	var body []byte
	for ; c.queue.Len() > 0 && r.waiting < joinsPerRequestMax; r.waiting++ {
		in := c.queue.Front().Value.(*intent)
		m.dequeue(in)
		join := in.join()
		in.request, r.intents, body = r, append(r.intents, in), join.Append(body)
	}
	c.requests++
	m.SendRPC(&r.RPC, r, &mail.Message{Kind: mail.MessageJoinTransaction, Partition: partition,
		Body: body})
}

// OnResponse passes each result to its intent. After an error, the joins are sent again.
func (r *joinRequest) OnResponse(response *mail.Message) {
	valid := response.Code == proto.CodeNone && len(response.Body) == len(r.intents)
	for i, in := range r.intents {
		if in.request != r {
			continue
		}
		if r.shard.withdraw(in); valid {
			in.joined(mail.JoinResult(response.Body[i]))
		} else {
			in.joined(mail.JoinLater)
		}
	}
}
