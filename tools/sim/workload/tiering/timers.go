package tiering

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// timers schedules messages, and checks that each is delivered once. A message is excused if a disaster
// came too soon after it was sent or due.
type timers struct {
	*Run
	target, waiting *tieredTopic
	sent            []*timer
	reader          *client.Consumer
	wantsLate       bool // the next message is due after the disaster
	late            *timer
}

type timer struct {
	due                int64 // by the monotonic clock
	acked, seen        bool
	protected, settled bool // it was acknowledged, or seen, when the progress was marked
	excused, inherited bool
}

func (r *Run) addTimers() {
	s := &timers{Run: r}
	s.target = r.newBrokersTopic(func(*tieredTopic) { s.start() })
	s.waiting = r.newBrokersTopic(func(*tieredTopic) {})
	s.waiting.Name, s.waiting.Expires = proto.ScheduleTopic(s.target.Name), true
	r.timers = s
}

func (s *timers) start() {
	for _, m := range s.sent {
		m.seen = false
	}
	s.SendInTurn(s.waiting.Partitions[0], s.next)
	h := s.target.Partitions[0]
	s.reader = s.NewConsumer(h)
	s.reader.Take = func(b proto.Batch) { h.EachRecord(b, s.delivered) }
	s.Every(200e6, func() bool { s.reader.Fetch(); return true })
}

func (s *timers) next() *client.Outgoing {
	if s.Calm {
		return nil
	}
	delay := s.Between(1e6, world.Pick[int64](s.World, 500e6, 500e6, 3e9))
	if s.Healed && s.WriteAfter < s.Clock.Elapsed { // the run may be about to end
		delay = min(delay, 500e6)
	}
	m := &timer{}
	if s.wantsLate {
		delay, s.late, s.wantsLate = lossBound+1e9+s.ClockSlack, m, false
	}
	m.due = s.Clock.Elapsed + delay
	attributes := proto.Attributes{DeliverAt: (s.Clock.Now() + delay) / 1e6}
	s.Builder.Reset(proto.CodecNone)
	s.Builder.UseAttributes()
	s.Builder.Append(&proto.Record{Value: binary.BigEndian.AppendUint64(make([]byte, 0, 200), uint64(len(s.sent)))[:200],
		Headers: attributes.AppendHeaders(nil, nil)})
	batch, _ := s.Builder.Build()
	s.sent = append(s.sent, m)
	return &client.Outgoing{Batch: append(proto.Batch(nil), batch...), Acked: func(*proto.ProduceResponse) { m.acked = true }}
}

func (s *timers) delivered(record *proto.Record) {
	number := binary.BigEndian.Uint64(record.Value)
	m := s.sent[number]
	if m.seen && !m.excused {
		s.Fail("duplicate: scheduled message %d is delivered again at offset %d", number, record.Offset)
	}
	if m.seen = true; m.inherited {
		m.inherited = false
		s.Count(eventTimerRestored)
	}
}

// scheduleLate schedules a message that will outlive the cluster. s may be nil.
func (s *timers) scheduleLate() {
	if s == nil {
		return
	}
	s.wantsLate, s.late = true, nil
	s.Await(world.HealTime, func() string {
		if s.late == nil || !s.late.acked {
			return fmt.Sprint("no message can be scheduled; last error: ", s.waiting.Partitions[0].LastError)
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
			m.inherited = m.protected && m.due > s.Clock.Elapsed+s.ClockSlack
			m.excused = m.excused || !m.settled && !m.inherited
		}
	}
}

// missing describes a message that has not been delivered. s may be nil.
func (s *timers) missing() string {
	if s != nil {
		for number, m := range s.sent {
			if !m.seen && !m.excused {
				s.reader.Fetch() // sooner than it would poll, because a small fetch returns one message
				return fmt.Sprintf("scheduled message %d is not delivered: %+v; last error: %v", number, *m,
					s.waiting.Partitions[0].LastError)
			}
		}
	}
	return ""
}
