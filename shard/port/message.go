package port

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// askAgainMin and askAgainMax are the waits after which a question is sent again, at first and
	// after many times. Disks answer later than that when they are busy: who has been asked knows a
	// repetition and goes on with what it has begun.
	askAgainMin = 200 * time.Millisecond
	askAgainMax = 5 * time.Second

	// questionsMax bounds the questions without an answer that MayAsk allows.
	questionsMax = 1024

	// messagesWaitingMax bounds the messages that find no room in a ring. What is more is dropped:
	// it is asked again, or asked for again.
	messagesWaitingMax = 2 * questionsMax
)

// messages are those of a shard to other shards and to itself.
//
// Invariant: questions holds exactly the questions that wait for an answer, by their numbers.
type messages struct {
	questions map[uint64]*Question
	number    uint64                   // of the newest question
	waiting   core.Queue[mail.Message] // for room in a ring
	own       core.Queue[mail.Message] // to this shard
	out       mail.Message             // handed out by reference: one on the stack would escape
}

// init begins to number questions at the wall clock, so that a late answer to the process before
// this one answers nothing.
func (m *messages) init(wall int64) {
	m.questions, m.number = make(map[uint64]*Question), uint64(wall)
}

// Question is a message that is sent again until it is answered. It is embedded in what waits for
// the answer, or kept by it, and may be asked anew when it is over.
type Question struct {
	shard   *Shard // nil while nothing is asked
	asker   Asker
	message mail.Message
	timer   Timer
	wait    time.Duration // before it is sent again
}

// Asker waits for the answer to a question.
type Asker interface {
	// Answered takes it. The question is over, and may be asked anew at once.
	Answered(answer *mail.Message)
}

// Address is that of this shard.
func (s *Shard) Address() mail.Address {
	return mail.Address{Node: s.Options.Rules.Node, Shard: s.Options.Shard}
}

// AddressOf says where a partition lives. One that is gone is asked for on this node.
func (s *Shard) AddressOf(id core.PartitionID) mail.Address {
	own := s.Options.Rules.Node
	if s.Options.Cluster != nil {
		if leader, _ := s.Ports.Members.Load().Leader(id); leader != 0 && leader != own {
			return s.AddressAt(leader, id)
		}
	}
	return s.LocalAddress(id)
}

// LocalAddress says which shard of this node has a partition, or would have it.
func (s *Shard) LocalAddress(id core.PartitionID) mail.Address {
	return mail.Address{Node: s.Options.Rules.Node, Shard: core.ShardOf(id, s.Options.Shards)}
}

// AddressAt says which shard of another node has a partition, or would have it.
func (s *Shard) AddressAt(node core.NodeID, id core.PartitionID) mail.Address {
	if node == s.Options.Rules.Node { // the metadata may know the shards of its last start
		return s.LocalAddress(id)
	}
	for _, b := range s.Ports.Members.Load().Brokers() {
		if b.ID == node {
			return mail.Address{Node: node, Shard: core.ShardOf(id, max(1, b.Shards))}
		}
	}
	return mail.Address{Node: node}
}

// Addresses are all shards that may lead partitions, by the published view.
func (s *Shard) Addresses() (list []mail.Address) {
	add := func(node core.NodeID, shards int) {
		for i := range shards {
			list = append(list, mail.Address{Node: node, Shard: core.ShardID(i)})
		}
	}
	add(s.Options.Rules.Node, s.Options.Shards)
	if s.Options.Cluster == nil {
		return list
	}
	for _, b := range s.Ports.View().Brokers() {
		if b.Leaders > 0 && b.ID != s.Options.Rules.Node {
			add(b.ID, b.Shards)
		}
	}
	return list
}

// MayAsk says whether there is room for another question. Who has many asks no more until there is.
func (s *Shard) MayAsk() bool { return len(s.messages.questions) < questionsMax }

// Questions counts those without an answer.
func (s *Shard) Questions() int { return len(s.messages.questions) }

// Ask sends a question until it is answered: one for a partition to where that lives at the time,
// any other to m.To.
func (s *Shard) Ask(q *Question, asker Asker, m *mail.Message) {
	core.Assert(q.shard == nil, "a request to another shard must finish before it is reused")
	s.messages.number++
	q.shard, q.asker, q.message, q.wait = s, asker, *m, askAgainMin
	q.message.From, q.message.Question = s.Address(), s.messages.number
	s.messages.questions[q.message.Question] = q
	q.send()
}

func (q *Question) send() {
	s := q.shard
	if q.message.Partition != 0 && q.message.Kind.Leaves() {
		q.message.To = s.AddressOf(q.message.Partition)
	}
	s.Wheel.Arm(&q.timer, q, s.Now+int64(q.wait))
	q.wait = min(2*q.wait, askAgainMax)
	s.Tell(&q.message)
}

// Expire asks again.
func (q *Question) Expire() { q.send() }

// Withdraw forgets a question; it may be over already.
func (q *Question) Withdraw() {
	if s := q.shard; s != nil {
		s.Wheel.Disarm(&q.timer)
		delete(s.messages.questions, q.message.Question)
		*q = Question{}
	}
}

// Answered takes an answer to who has asked. One that nobody waits for is dropped: the question was
// answered before, or withdrawn. One that says that the partition is not there, or about to leave,
// leaves the question as it is: it is sent again, to where the partition lives by then.
func (s *Shard) Answered(answer *mail.Message) {
	q := s.messages.questions[answer.Question]
	if q == nil || answer.Code == proto.CodeNotLeader || answer.Code == proto.CodeShuttingDown {
		return
	}
	asker := q.asker
	q.Withdraw()
	asker.Answered(answer)
}

// AnswerQuestion tells a shard the answer to a question of its own.
func (s *Shard) AnswerQuestion(to mail.Address, question uint64, answer mail.Message) {
	s.messages.out = answer
	m := &s.messages.out
	m.Kind, m.From, m.To, m.Question = mail.MessageAnswer, s.Address(), to, question
	s.Tell(m)
}

// Tell sends a message, or keeps a copy until there is room. One to this shard goes the same way:
// it is received in the same turn, and not in the middle of what is being done.
func (s *Shard) Tell(m *mail.Message) {
	switch {
	case m.To == s.Address():
		s.messages.own.Push(*m)
	case s.Ports.Out.Message(m):
	case s.messages.waiting.Len() < messagesWaitingMax:
		s.messages.waiting.Push(*m)
	}
}

// sendMessages offers those that found no room again. Their order does not matter, so that a full
// ring holds up nobody else's.
func (s *Shard) sendMessages() {
	for n := s.messages.waiting.Len(); n > 0; n-- {
		s.messages.out = s.messages.waiting.Pop()
		if !s.Ports.Out.Message(&s.messages.out) {
			s.messages.waiting.Push(s.messages.out)
		}
	}
}

// MessagesWait says whether messages have found no room, or are for this shard.
func (s *Shard) MessagesWait() bool { return s.messages.waiting.Len()+s.messages.own.Len() > 0 }

// ReceiveOwn hands over the messages of this shard to itself.
func (s *Shard) ReceiveOwn(receive func(*mail.Message)) {
	for s.messages.own.Len() > 0 {
		m := s.messages.own.Pop()
		receive(&m)
	}
}
