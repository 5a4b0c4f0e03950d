package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// scheduleRun tests scheduled messages, cancellation and recurring schedules on one or more nodes.
// The checks are in scheduleLedger.
type scheduleRun struct {
	*cluster
	ledger     scheduleLedger
	topic      *clusterTopic
	waiting    *history // the schedule topic's partition
	unanswered int
}

// scheduleAheadMax is how far ahead messages are scheduled.
const scheduleAheadMax = 12e9

func (w *world) runSchedules() {
	c := cmp.Or(w.cluster, &cluster{world: w})
	w.groups, w.queues, w.plan.clockJumps, w.clock.wrong = nil, nil, false, 0
	if w.cluster == nil {
		w.plan.segmentBytes = 1 << 20
		w.nodes[0].start()
		c.admin = c.newClient("admin")
	}
	s := &scheduleRun{cluster: c, ledger: scheduleLedger{world: w, skew: pick[int64](w, 0, 500e6)}}
	s.setClocks()
	s.createTopics(min(3, len(s.nodes)))
	if c.await(clusterHealTime, c.changed); c.failed != nil {
		return
	}
	s.beginClients()
	if w.cluster == nil {
		w.faults.begin()
	} else {
		// This run sets the clocks itself, and the readers added by read faults don't understand
		// schedules.
		c.kinds = append(slices.DeleteFunc(c.kinds, func(f clusterFault) bool {
			return f.name == "clock" || f.name == "date" || f.name == "read" ||
				f.name == "exchange" && s.ledger.skew == 0
		}), clusterFaults[0])
		c.beginFaults()
	}
	c.faults.later(200e6, 2e9, s.setClocks)
	c.until(c.clock.monotonic+c.between(4e9, 14e9), nil)
	s.finale()
}

func (s *scheduleRun) setClocks() {
	for _, n := range s.nodes {
		n.skew = s.between(-s.ledger.skew, s.ledger.skew)
	}
}

func (s *scheduleRun) createTopics(factor int) {
	t, own := s.newTopic(), s.newTopic()
	t.factor = factor
	own.name, own.factor, own.partitions = proto.ScheduleTopic(t.name), t.factor, own.partitions[:1]
	s.topic, s.waiting = t, own.partitions[0]
	s.create(t, func() {
		s.admin.insist(&proto.MetadataRequest{Selection: proto.TopicSelectionNames,
			Names: []string{own.name}}, func(m proto.Message, _ *proto.Error) bool {
			if r, ok := m.(*proto.MetadataResponse); ok && !r.Topics[0].Error.Failed() {
				own.id, own.made = r.Topics[0].TopicID, true
			}
			return own.made
		})
	})
}

func (s *scheduleRun) beginClients() {
	s.produce()
	s.produce()
	s.every(pick[int64](s.world, 200e6, 2e9), s.cancel)
	for catchUp := range proto.CatchUp(len(s.ledger.recurred)) {
		s.ask(&proto.AlterScheduleRequest{TopicID: s.waiting.topic.id,
			Schedule: proto.RecurringSchedule{Name: catchUp.String(), Cron: "* * * * * *",
				CatchUp: catchUp, Message: proto.ScheduledMessage{Value: []byte{byte(catchUp)}}}},
			func(proto.Message) {})
	}
	// A schedule topic can be read like any other, from followers too.
	raw := s.newReader(s.waiting)
	s.waiting.topic.forgets, raw.anyReplica, raw.take = true, len(s.nodes) > 1, func(proto.Batch) {}
	s.every(500e6, func() bool { raw.fetch(); return !s.healed })
	for _, h := range s.topic.partitions {
		r, newest := s.newReader(h), int64(0)
		r.take = func(b proto.Batch) {
			h.eachRecord(b, func(record *proto.Record) { s.ledger.shown(h, record, &newest) })
		}
		s.readers = append(s.readers, r)
		s.every(50e6, func() bool { r.fetch(); return true })
	}
}

// ask sends a request to the schedule topic's leader until it is answered.
func (s *scheduleRun) ask(m proto.Message, then func(proto.Message)) {
	s.unanswered++
	busy, done := false, false
	s.every(50e6, func() bool {
		if busy || done {
			return !done
		}
		if p := s.admin.leaderOf(s.waiting); p != nil && p.room(m.Size()+64) {
			busy = true
			p.ask(m, func(answer proto.Message, e *proto.Error) {
				if busy, done = false, answer != nil; done {
					s.unanswered--
					then(answer)
				} else {
					s.admin.refresh(s.waiting.topic.name)
					s.waiting.lastError = cmp.Or(e, s.waiting.lastError)
				}
			})
		}
		return true
	})
}

// produce sends one batch after the other as an idempotent producer.
func (s *scheduleRun) produce() {
	s.ask(&proto.InitProducerRequest{}, func(m proto.Message) {
		s.send(m.(*proto.InitProducerResponse), 0)
	})
}

func (s *scheduleRun) send(id *proto.InitProducerResponse, sequence int32) {
	if s.calm {
		return
	}
	s.builder.Reset(proto.CodecNone)
	s.builder.UseAttributes()
	first := len(s.ledger.sent)
	for range 1 + s.random.IntN(10) {
		s.builder.Append(s.ledger.newMessage(s.between(1e6,
			pick[int64](s.world, 20e6, 1e9, scheduleAheadMax, scheduleAheadMax))))
	}
	batch, _ := s.builder.Build()
	batch.SetProducer(id.ProducerID, id.ProducerEpoch, sequence)
	messages := s.ledger.sent[first:]
	s.ask(&proto.ProduceRequest{TopicID: s.waiting.topic.id, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: slices.Clone(batch)}, func(proto.Message) {
		s.counts.acks++
		for _, m := range messages {
			m.acked = true
		}
		s.after(s.between(0, 100e6), func() { s.send(id, sequence+int32(len(messages))) })
	})
}

func (s *scheduleRun) cancel() bool {
	if len(s.ledger.sent) > 0 && !s.calm {
		match, answered := s.ledger.newCancel()
		s.ask(&proto.CancelScheduledRequest{TopicID: s.waiting.topic.id,
			Matches: []proto.ScheduledMatch{match}}, func(proto.Message) { answered() })
	}
	return !s.calm
}

func (s *scheduleRun) finale() {
	s.heal()
	s.calm = true
	answered := func() string {
		if s.unanswered > 0 {
			return fmt.Sprint("a request is not answered; last error: ", s.waiting.lastError)
		}
		return cmp.Or(s.allServe(), s.changed())
	}
	s.await(clusterHealTime, answered)
	allDue := s.clock.Now() + scheduleAheadMax + 2*s.ledger.skew + 1e9
	s.await(clusterHealTime, func() string { return s.ledger.missing(allDue) })
	s.ask(&proto.DescribeScheduledRequest{TopicID: s.waiting.topic.id, MessagesMax: 1},
		func(m proto.Message) {
			if d := m.(*proto.DescribeScheduledResponse); d.Waiting > 0 || len(d.Messages) > 0 {
				s.fail("all times have passed, and %d messages wait: %+v", d.Waiting, d.Messages)
			}
		})
	s.await(clusterHealTime, answered)
	for _, r := range s.readers {
		r.atEnd = false
	}
	s.readAll(s.readers)
	s.calm = false // schedules still recur, so a leader may stop with uncommitted batches
	if s.shutDown(); s.world.cluster != nil {
		s.verifyFolders()
	}
}
