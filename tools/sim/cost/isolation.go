package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// behavior is what is wrong with a client's connection.
type behavior struct {
	name  string
	apply func(*world.Wire)
}

var frozen = behavior{"frozen", (*world.Wire).Stall}

var behaviors = []behavior{
	{"slow", func(w *world.Wire) { w.Throttle(100e6, 10_000) }}, // 50 KB/s
	frozen,
	{"distant", func(w *world.Wire) { w.Throttle(125e6, 256<<10) }},
}

// messageSize describes the messages that consumers read.
type messageSize struct {
	name                string
	batches             int // in each partition
	records, valueBytes int // in each batch, and in each record
	fetchBytes          int // what a consumer asks of each partition
}

var (
	smallMessages = messageSize{name: "1KB", batches: 12, records: batchRecords, valueBytes: recordBytes, fetchBytes: 1 << 20}
	// A read returns at least one batch, so these consumers get far more than they ask for.
	largeMessages = messageSize{name: "900KB", batches: 4, records: 1, valueBytes: 900_000, fetchBytes: 64 << 10}
)

const (
	neighbors = 40
	// backlogBatches is the length of the bystander's backlog.
	backlogBatches = 40
	batchRecords   = 100
	// slowdownMax is how many times longer the bystander may take than when it is alone.
	slowdownMax = 5
	// patience is how long the bystander keeps trying, in simulated time.
	patience = 500e6
	// giveWayMillis allows five seconds until frozen clients lose their memory, and three for reading.
	giveWayMillis = 8000
)

// checkIsolation measures a bystander while many clients of a kind have each behavior.
func (r *results) checkIsolation(k kind, size messageSize) error {
	return runScene(256*core.MiB, func(s *scene) {
		backlog, live, history := s.createTopics("backlog", 1, 1), s.createTopics("live", 1, 1), s.createTopics("history", 1, 32)
		s.fill(backlog, backlogBatches, smallMessages)
		if k.role == consumer {
			s.fill(history, size.batches, size) // which pushes the backlog out of the cache
		}
		s.sleep(2e9)
		aloneNanos, aloneRequests := s.bystander("alone", backlog, live)
		for _, b := range behaviors {
			name := k.name + "-" + b.name
			actors := s.startNeighbors(name, k, b, size, history)
			var nanos int64
			var requests int
			used := s.measure(func() { nanos, requests = s.bystander(name, backlog, live) })
			if s.Failed != nil {
				return
			}
			name = k.name + "/" + size.name + "/" + b.name + "/bystander"
			held := s.node.Step.Shard(0).Memory.Responses
			r.check(name+"/time", nanos/1e6, slowdownMax*aloneNanos/1e6, "ms, up from %d, while responses hold %d KiB; most steps at %s",
				aloneNanos/1e6, held>>10, used.hot)
			r.check(name+"/requests", int64(requests), int64(10*aloneRequests), "requests, up from %d", aloneRequests)
			r.check(name+"/memory", held>>10, s.node.Step.Shard(0).Options.MemoryBytes/2>>10, "KiB in responses")
			for _, a := range actors {
				a.stopped = true
				a.wire.Reset()
			}
			s.sleep(500e6)
		}
	})
}

// checkFrozenHolders measures a consumer of large messages while frozen clients hold the memory that it needs.
func (r *results) checkFrozenHolders(k kind) error {
	return runScene(256*core.MiB, func(s *scene) {
		history := s.createTopics("history", 1, 32)
		s.fill(history, largeMessages.batches, largeMessages)
		s.startNeighbors(k.name, k, frozen, largeMessages, history)
		reader, began := s.newActor("reader", history), s.Clock.Elapsed
		reader.earliest = true
		s.run(func(a *actor) {
			a.connect(false)
			script := pullConsumer(a)
			for a.received < history[0].partitions*largeMessages.batches {
				script.step()
			}
		}, reader)
		r.check(k.name+"/900KB/frozen/large-bystander/time", (s.Clock.Elapsed-began)/1e6, giveWayMillis, "ms")
	})
}

func (s *scene) fill(topics []topic, batches int, size messageSize) {
	s.feeder.topics = topics
	s.run(func(a *actor) {
		for _, p := range a.partitions() {
			for range batches {
				a.produce(p, s.batchOf(size.records, size.valueBytes), nil)
			}
		}
	}, s.feeder)
}

// startNeighbors starts clients one after another, so that the first ones can take as much as they are allowed.
func (s *scene) startNeighbors(name string, k kind, b behavior, size messageSize, topics []topic) (actors []*actor) {
	for i := range neighbors {
		a := s.newActor(fmt.Sprint(name, i), topics)
		a.group, a.earliest, actors = name, true, append(actors, a)
		a.fetchBytes = size.fetchBytes
		started := false
		a.begin(func() {
			a.connect(k.kafka)
			script := k.start(a)
			started, a.expendable = true, true
			for b.apply(a.wire); ; a.waitUpTo(100e6, func() bool { return false }) {
				script.step()
			}
		})
		s.await(a.name, func() bool { return started })
	}
	s.sleep(500e6)
	return actors
}

// bystander produces, tails and catches up with both protocols. It returns the time and the requests that it needed.
func (s *scene) bystander(name string, backlog, live []topic) (nanos int64, requests int) {
	for i, k := range []kind{{start: pullConsumer}, {start: kafkaConsumer, kafka: true}} {
		tail, behind := s.newActor(fmt.Sprint("tail-", name, i), live), s.newActor(fmt.Sprint("behind-", name, i), backlog)
		behind.earliest = true
		scripts := map[*actor]script{}
		s.run(func(a *actor) { a.connect(k.kafka); scripts[a] = k.start(a) }, tail, behind)
		if s.Failed != nil {
			return 0, 0
		}
		began := s.Clock.Elapsed
		wanted := map[*actor]int{tail: steadySteps, behind: backlogBatches * batchRecords}
		s.run(func(a *actor) {
			for i := 0; a == s.feeder && i < steadySteps; i++ {
				a.produce(partition{live[0], 0}, s.batch(1), nil)
			}
			for a.received < wanted[a] && s.Clock.Elapsed < began+patience {
				scripts[a].step()
			}
		}, tail, behind, s.feeder)
		nanos, requests = nanos+s.Clock.Elapsed-began, requests+tail.requests+behind.requests
		tail.wire.HangUp(false)
		behind.wire.HangUp(false)
	}
	return nanos, requests
}
