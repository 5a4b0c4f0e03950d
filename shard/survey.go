package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// surveysMax limits the surveys that wait. Another one makes the shard finish the oldest in one step.
const surveysMax = 4096

// surveyor serves the requests that ask about a group in all of a shard's partitions (mail.Survey). It
// works on one at a time, in time slices.
type surveyor struct {
	machine *Machine
	waiting core.Queue[mail.Request]

	// These hold the progress of the first request.
	next    core.PartitionID
	offsets []mail.CommittedOffsetState
	queues  []proto.QueuePartition
}

func (m *Machine) surveyService() port.Service {
	s := &m.surveyor
	s.machine = m
	return port.Service{
		Requests: map[mail.RequestKind]func(*mail.Request){
			mail.RequestGroupOffsets: s.receive,
			mail.RequestQueues:       s.receive,
		},
		Turn: port.Turn{port.Sends: s.run}, Busy: s.busy,
	}
}

func (s *surveyor) busy() bool { return s.waiting.Len() > 0 }

func (s *surveyor) receive(r *mail.Request) {
	if s.waiting.Len() == surveysMax {
		s.advance(port.TimeSlice{})
	}
	s.waiting.Push(*r)
}

func (s *surveyor) run() {
	if !s.busy() {
		return
	}
	for slice := s.machine.BeginSlice(port.BackgroundSlice); s.busy(); {
		if s.advance(slice); slice.Over() && !s.machine.Stopping {
			return
		}
	}
}

// advance continues the first survey, and responds if it is complete.
func (s *surveyor) advance(slice port.TimeSlice) {
	m, r := s.machine, s.waiting.Front()
	switch {
	case m.Stopping:
		m.Reject(r, port.ErrShuttingDown)
	case m.replicas.walk(&s.next, slice, func(of *localReplica) bool { s.add(r, of); return true }):
		s.respond(r)
	default:
		return
	}
	s.next, s.offsets, s.queues = 0, nil, nil
	s.waiting.Pop()
	s.waiting.Shrink()
}

// add adds a partition to a survey. A leader that may have been deposed doesn't count as covered,
// because its successor would know newer offsets.
func (s *surveyor) add(r *mail.Request, of *localReplica) {
	p, survey := of.serving, r.Body.(*mail.Survey)
	if p == nil || p.kind != kindData {
		return
	}
	if p.CheckServable(-1) == nil && of.confirmRound == 0 {
		survey.Served = append(survey.Served, proto.TopicPartition{TopicID: p.Topic.ID, Partition: uint32(p.Number)})
	}
	if r.Kind == mail.RequestQueues {
		if queues := existing[*queue.Partition](&p.partitionState); queues != nil {
			s.queues = queues.AppendDescription(s.queues, survey.Group, r)
		}
	} else if offsets := existing[*progress.Log](&p.partitionState); offsets != nil {
		s.offsets = offsets.AppendCommitted(s.offsets, survey.Group)
	}
}

func (s *surveyor) respond(r *mail.Request) {
	m := s.machine
	m.Response = mail.Response{Kind: mail.ResponseGroupOffsets, Conn: r.Conn, ID: r.ID, LeaderEpoch: -1,
		Offset: -1, Timestamp: -1, Received: r.Received, Body: s.offsets}
	if r.Kind == mail.RequestQueues {
		m.Response.Kind, m.Response.Body = mail.ResponseQueues, s.queues
	}
	m.Send(r.Reactor)
}
