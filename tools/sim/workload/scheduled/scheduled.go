// Package scheduled checks scheduled and recurring messages.
package scheduled

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run tests scheduled messages, cancellation and recurring schedules on one or more nodes.
// The checks are in scheduleLedger.
type Run struct {
	*client.Cluster
	faults  *fault.Injector
	ledger  scheduleLedger
	topic   *client.Topic
	readers []*client.Consumer
	waiting *client.History // the schedule topic's partition

}

// scheduleAheadMax is how far ahead messages are scheduled.
const scheduleAheadMax = 12e9

func New(c *client.Cluster, f *fault.Injector) *Run {
	s := &Run{Cluster: c, faults: f, ledger: scheduleLedger{World: c.World, skew: world.Pick[int64](c.World, 0, 500e6)}}
	if c.Plan.Combined {
		s.ledger.skew = min(s.ledger.skew, 200e6)
	}
	c.Plan.Time, c.Plan.ScheduleBytes = c.Between(4e9, 14e9), world.Pick[int64](c.World, 1<<10, 4<<10, 32<<10)
	c.OnStart = append(c.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Skew = max(-s.ledger.skew, min(n.Skew, s.ledger.skew))
	})
	f.During(func() { c.Repeat(200e6, 2e9, s.setClocks) })
	return s
}

func (s *Run) setClocks() {
	for _, n := range s.Nodes {
		n.Skew = s.Between(-s.ledger.skew, s.ledger.skew)
	}
}

func (s *Run) Start() {
	if s.faults.Has("clock") {
		s.ledger.skew = world.SmallSkewMax
	}
	s.setClocks()
	s.topic = s.NewReplicatedTopic()
	s.waiting = s.CreateScheduled(s.topic)
	for _, h := range s.Histories() {
		h.Inspect = func(proto.Batch) {} // for the readers that faults add
	}
	s.produce()
	s.produce()
	s.Every(world.Pick[int64](s.World, 200e6, 2e9), s.cancel)
	for catchUp := range proto.CatchUp(len(s.ledger.recurred)) {
		s.ask(&proto.AlterScheduleRequest{TopicID: s.waiting.Topic.ID,
			Schedule: proto.RecurringSchedule{Name: catchUp.String(), Cron: "* * * * * *",
				CatchUp: catchUp, Message: proto.ScheduledMessage{Value: []byte{byte(catchUp)}}}},
			func(proto.Message) {})
	}
	// A schedule topic can be read like any other, from followers too.
	raw := s.NewConsumer(s.waiting)
	raw.AnyReplica = s.Clustered
	s.Every(500e6, func() bool { raw.Fetch(); return !s.Healed })
	for _, h := range s.topic.Partitions {
		r, newest := s.NewConsumer(h), int64(0)
		r.Take = func(b proto.Batch) {
			h.EachRecord(b, func(record *proto.Record) { s.ledger.observed(h, record, &newest) })
		}
		s.readers = append(s.readers, r)
		s.Every(50e6, func() bool { r.Fetch(); return true })
	}
}

// ask sends a request to the schedule topic's leader until it succeeds.
func (s *Run) ask(m proto.Message, then func(proto.Message)) {
	s.AskLeader(s.waiting, m, func(response proto.Message) bool { then(response); return true })
}

// produce sends one batch after the other as an idempotent producer.
func (s *Run) produce() {
	s.ask(&proto.InitProducerRequest{}, func(m proto.Message) {
		s.send(m.(*proto.InitProducerResponse), 0)
	})
}

func (s *Run) send(id *proto.InitProducerResponse, sequence int32) {
	if s.Calm {
		return
	}
	s.Builder.Reset(proto.CodecNone)
	s.Builder.UseAttributes()
	first := len(s.ledger.sent)
	for range 1 + s.Random.IntN(10) {
		s.Builder.Append(s.ledger.newMessage(s.Between(1e6,
			world.Pick[int64](s.World, 20e6, 1e9, scheduleAheadMax, scheduleAheadMax))))
	}
	batch, _ := s.Builder.Build()
	batch.SetProducer(id.ProducerID, id.ProducerEpoch, sequence)
	messages := s.ledger.sent[first:]
	s.ask(&proto.ProduceRequest{TopicID: s.waiting.Topic.ID, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: slices.Clone(batch)}, func(proto.Message) {
		s.Count(client.CountAcks)
		for _, m := range messages {
			m.acked = true
		}
		s.After(s.Between(0, 100e6), func() { s.send(id, sequence+int32(len(messages))) })
	})
}

func (s *Run) cancel() bool {
	if len(s.ledger.sent) > 0 && !s.Calm {
		match, onResponse := s.ledger.newCancel()
		s.ask(&proto.CancelScheduledRequest{TopicID: s.waiting.Topic.ID,
			Matches: []proto.ScheduledMatch{match}}, func(proto.Message) { onResponse() })
	}
	return !s.Calm
}

func (s *Run) Recover() {
	s.Calm = true
	s.Await(world.HealTime, s.Changed)
}

// Check requires cron schedules to run on full nodes. The delayed messages have IDs, so they must arrive once
// there is memory for those, or once deduplication is off.
func (s *Run) Check() {
	if s.Plan.Pressure != nil {
		s.faults.WithFullMemory(func() {
			until := s.Clock.Now() + scheduleAheadMax/2
			s.Await(world.HealTime, func() string { return s.ledger.missingRun(until) })
		})
	}
	if s.Plan.Pressure == nil || s.Chance(3) {
		s.awaitDeliveries()
		return
	}
	s.Configure(s.topic, "dedup.window.ms", 0, func() {})
	s.faults.WithFullMemory(s.awaitDeliveries)
}

func (s *Run) awaitDeliveries() {
	allDue := s.Clock.Now() + scheduleAheadMax + 2*s.ledger.skew + 1e9
	if s.Plan.Pressure != nil {
		s.awaitBacklog(allDue)
	}
	s.Await(world.HealTime, func() string { return s.ledger.missing(allDue) })
	s.ask(&proto.DescribeScheduledRequest{TopicID: s.waiting.Topic.ID, MessagesMax: 1},
		func(m proto.Message) {
			if d := m.(*proto.DescribeScheduledResponse); d.Waiting > 0 || len(d.Messages) > 0 {
				s.Fail("all times have passed, and %d messages wait: %+v", d.Waiting, d.Messages)
			}
		})
	s.Await(world.HealTime, s.Changed)
	for _, r := range s.readers {
		r.AtEnd = false
	}
	s.ReadAll(s.readers)
	s.Calm = false // schedules still recur, so a leader may stop with uncommitted batches

}

// awaitBacklog waits for as long as delayed messages keep arriving. Full memory can hold back most of a run's
// messages, and with the simulator's tiny blocks and slow disks, only a few of them are delivered per second.
func (s *Run) awaitBacklog(allDue int64) {
	for before := -1; s.Failed == nil && s.ledger.delivered > before; {
		before = s.ledger.delivered
		for i := 0; i < 30 && s.ledger.missing(allDue) != ""; i++ {
			s.Sleep(1e9)
		}
	}
}
