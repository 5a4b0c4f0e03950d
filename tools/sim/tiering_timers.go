package main

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

// timers schedules messages, and checks that each is delivered once. A message is excused if a disaster
// came too soon after it was sent or due.
type timers struct {
	*tieringRun
	target, waiting *tieredTopic
	sent            []*timer
	reader          *reader
	wantsLate       bool // the next message is due after the disaster
	late            *timer
}

type timer struct {
	due                int64 // by the monotonic clock
	acked, seen        bool
	protected, settled bool // it was acknowledged, or seen, when the progress was marked
	excused, inherited bool
}

func (r *tieringRun) addTimers() {
	s := &timers{tieringRun: r}
	s.target = r.newBrokersTopic(func(*tieredTopic) { s.start() })
	s.waiting = r.newBrokersTopic(func(*tieredTopic) {})
	s.waiting.name, s.waiting.forgets = proto.ScheduleTopic(s.target.name), true
	r.timers = s
}

// findTopic waits for the schedule topic, which its first user creates. s may be nil.
func (s *timers) findTopic() {
	if s == nil {
		return
	}
	s.admin.insist(&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{s.waiting.name}},
		func(m proto.Message, _ *proto.Error) bool {
			if r, ok := m.(*proto.MetadataResponse); ok && !r.Topics[0].Error.Failed() {
				s.waiting.id, s.waiting.made = r.Topics[0].TopicID, true
			}
			return s.waiting.made
		})
	s.await(clusterHealTime, s.changed)
}

func (s *timers) start() {
	for _, m := range s.sent {
		m.seen = false
	}
	s.sendInTurn(s.waiting.partitions[0], s.next)
	h := s.target.partitions[0]
	s.reader = s.newReader(h)
	s.reader.take = func(b proto.Batch) { h.eachRecord(b, s.delivered) }
	s.every(200e6, func() bool { s.reader.fetch(); return true })
}

func (s *timers) next() *outgoing {
	if s.calm {
		return nil
	}
	delay := s.between(1e6, pick[int64](s.world, 500e6, 500e6, 3e9))
	if s.healed && s.writeAfter < s.clock.monotonic { // the run may be about to end
		delay = min(delay, 500e6)
	}
	m := &timer{}
	if s.wantsLate {
		delay, s.late, s.wantsLate = lossBound+1e9+nodeSkewMax, m, false
	}
	m.due = s.clock.monotonic + delay
	attributes := proto.Attributes{DeliverAt: (s.clock.Now() + delay) / 1e6}
	s.builder.Reset(proto.CodecNone)
	s.builder.UseAttributes()
	s.builder.Append(&proto.Record{Value: binary.BigEndian.AppendUint64(make([]byte, 0, 200), uint64(len(s.sent)))[:200],
		Headers: attributes.AppendHeaders(nil, nil)})
	batch, _ := s.builder.Build()
	s.sent = append(s.sent, m)
	return &outgoing{append(proto.Batch(nil), batch...), func(*proto.ProduceResponse) { m.acked = true }}
}

func (s *timers) delivered(record *proto.Record) {
	number := binary.BigEndian.Uint64(record.Value)
	m := s.sent[number]
	if m.seen && !m.excused {
		s.fail("duplicate: scheduled message %d is delivered again at offset %d", number, record.Offset)
	}
	if m.seen = true; m.inherited {
		m.inherited = false
		s.count(eventTimerRestored)
	}
}

// scheduleLate schedules a message that will outlive the cluster. s may be nil.
func (s *timers) scheduleLate() {
	if s == nil {
		return
	}
	s.wantsLate, s.late = true, nil
	s.await(clusterHealTime, func() string {
		if s.late == nil || !s.late.acked {
			return fmt.Sprint("no message can be scheduled; last error: ", s.waiting.partitions[0].lastError)
		}
		return ""
	})
}

// protect marks the messages that a restore must bring back. s may be nil.
func (s *timers) protect() {
	if s != nil {
		for _, m := range s.sent {
			m.protected, m.settled = m.acked, m.settled || m.seen
		}
	}
}

// destroyed excuses the messages that a disaster may lose or duplicate. s may be nil.
func (s *timers) destroyed() {
	if s != nil {
		for _, m := range s.sent {
			m.inherited = m.protected && m.due > s.clock.monotonic+nodeSkewMax
			m.excused = m.excused || !m.settled && !m.inherited
		}
	}
}

// missing describes a message that has not been delivered. s may be nil.
func (s *timers) missing() string {
	if s != nil {
		for number, m := range s.sent {
			if !m.seen && !m.excused {
				return fmt.Sprintf("scheduled message %d is not delivered: %+v; last error: %v", number, *m,
					s.waiting.partitions[0].lastError)
			}
		}
	}
	return ""
}
