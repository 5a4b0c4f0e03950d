package loop

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

type stoppedClock struct{}

func (stoppedClock) Now() int64       { return time.Now().UnixNano() }
func (stoppedClock) Monotonic() int64 { return 1e9 }

// A parked shard is woken for the disk and for many requests, and for nothing else.
func TestInlineTurns(t *testing.T) {
	for _, c := range []struct {
		level    core.Durability
		requests int
		inline   bool
	}{
		{core.DurabilityNone, 1, true},
		{core.DurabilityNone, mail.SmallCount + 1, false},
		{core.DurabilitySync, 1, false},
	} {
		woken := false
		s, err := StartStepwise(StepOptions{
			Options: Options{Disks: memDisks{mem.New()}, Clock: stoppedClock{},
				Log: slog.New(slog.DiscardHandler),
				Config: testConfig(1, 1,
					func(config *core.Config) { config.Durability.Mode = c.level })},
			Random: rand.Reader, Kicked: func(core.ShardID) { woken = true }, Inline: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Abandon()
		link := s.Links[0][0]
		r := &testReactor{t: t, node: s.Node, kicked: make(chan struct{}, 1), clock: stoppedClock{}}
		link.Reactor = r
		settle := func() {
			for range 200 {
				if _, _, err := s.Turn(0); err != nil {
					t.Fatal(err)
				}
				s.RunJob()
			}
			woken = false
		}
		settle()
		r.send(core.MetadataPartition, mail.Request{Kind: mail.RequestAdmin,
			Body: &proto.CreateTopicRequest{Name: "t", Partitions: 1}})
		settle()
		partition := s.Views.Load().TopicByName("t").Partitions[0].ID
		r.produce(partition, "opens the term")
		settle()

		before, shard := link.Responses.Len(), link.Shard
		thread := &sleepingThread{}
		link.Shard, link.Reactor = &countingWaker{}, thread
		for range c.requests {
			r.produce(partition, "value")
		}
		shard.Kick()
		if responded := link.Responses.Len() > before; responded != c.inline || woken == c.inline {
			t.Errorf("%+v: answered at once %v, the shard woken %v", c, responded, woken)
		}
		if pending := s.loops[0].driver.Pending(); pending != 0 {
			t.Errorf("%+v: another thread gave the driver %d operations", c, pending)
		}
		if settle(); link.Responses.Len() != before+c.requests {
			t.Errorf("%+v: %d answers in the end", c, link.Responses.Len()-before)
		}
		if thread.kicks+thread.inline != 1 || (thread.inline == 1) != (c.requests == 1) {
			t.Errorf("%+v: the reactor got %d kicks and %d inline turns", c, thread.kicks, thread.inline)
		}
	}
}

// For the race detector: reactors and the shard's thread run turns of the same machine.
func TestReactorsContendForTurns(t *testing.T) {
	eachDisk(t, func(t *testing.T, open func() (Disks, func())) {
		disks, done := open()
		defer done()
		node, reactors := startNode(t, disks, testConfig(1, 3, func(c *core.Config) {
			c.Durability.Mode = core.DurabilityBatch
		}), nil)
		topic := reactors[0].create("t", 3)
		var all sync.WaitGroup
		for i, r := range reactors {
			all.Go(func() {
				var want []string
				for n := range 300 {
					want = append(want, fmt.Sprint(n))
					r.respond(r.produce(topic.Partitions[i].ID, want[n]))
				}
				if got := r.values(topic.Partitions[i].ID); !slices.Equal(got, want) {
					t.Errorf("reactor %d reads %d values, and not those it wrote", i, len(got))
				}
			})
		}
		all.Wait()
		if err := node.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
	})
}

// sleepingThread is a network thread that counts how it gets its turns.
type sleepingThread struct {
	awake         bool
	kicks, inline int
}

func (s *sleepingThread) Kick() { s.kicks++ }

func (s *sleepingThread) TurnInline() bool {
	if !s.awake {
		s.inline++
	}
	return !s.awake
}

func TestOnlyAnIdleShardWritesSmallOutputItself(t *testing.T) {
	for _, c := range []struct {
		count, bytes        int
		busy, awake, inline bool
	}{
		{count: mail.SmallCount, inline: true},
		{count: 1, bytes: mail.SmallBytes, inline: true},
		{count: mail.SmallCount + 1},
		{count: 1, bytes: mail.SmallBytes + 1},
		{count: 1, busy: true},
		{count: 1, awake: true},
	} {
		thread := &sleepingThread{awake: c.awake}
		out := newOutlet([]*mail.Link{{Responses: ring.NewSPSC[mail.Response](16), Reactor: thread}}, nil, nil, nil)
		for range 2 { // each turn is judged by its own output
			for range c.count {
				out.Respond(0, &mail.Response{Batches: &mail.Batches{Bytes: c.bytes}})
			}
			out.flush()
			out.handoff.finish(!c.busy)
		}
		if thread.kicks+thread.inline != 2 || (thread.inline == 2) != c.inline {
			t.Errorf("%+v: two turns caused %d kicks and %d inline turns", c, thread.kicks, thread.inline)
		}
	}
}
