package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// trimTwice lets the sessions free the memory of a burst. They keep it through the first trim.
func (b *bench) trimTwice() {
	for range 2 {
		b.clock.now.Add(netio.TrimInterval)
		b.reactor.Tick()
	}
}

// expectLittleKept runs a burst on each of many connections, and checks what they keep afterward.
func (b *bench) expectLittleKept(burst func(*session, *testConn)) {
	b.t.Helper()
	const connections, bytesMax = 50, 2 << 10
	var runs []func()
	for range 1 + connections {
		s, c := b.connect()
		runs = append(runs, func() {
			burst(s, c)
			c.sent, c.buffered, c.slices = nil, nil, nil
			for _, f := range b.shards { // their maps never shrink, and are not the connection's memory
				*f = *newFakeShard(f.links)
			}
		})
	}
	runs[0]() // fills the reactor's pools
	b.trimTwice()
	usage := netiotest.Measure(func() {
		for _, run := range runs[1:] {
			run()
		}
		b.trimTwice()
	})
	if got := usage.Retained / connections; got > bytesMax {
		b.t.Fatalf("a connection keeps %d bytes, want at most %d", got, bytesMax)
	}
}

// newWideBench returns a bench whose topic has 500 partitions, and a list that subscribes to all of them.
func newWideBench(t *testing.T) (b *bench, add []proto.SubscribePartition) {
	b = newBench(t, benchOptions{})
	b.views.Publish(&testView{epoch: 6, topics: []*core.Topic{testTopic(topicA, "alpha", 500, 16)}})
	for partition := range uint32(500) {
		add = append(add, subscribe(partition, 0, 0))
	}
	return b, add
}

func TestSubscriptionFreesTheMemoryOfRemovedPartitions(t *testing.T) {
	b, add := newWideBench(t)
	var remove []proto.TopicPartition
	for _, p := range add {
		remove = append(remove, proto.TopicPartition{TopicID: p.TopicID, Partition: p.Partition})
	}
	b.expectLittleKept(func(s *session, c *testConn) {
		b.ask(s, c, 5, &proto.SubscribeRequest{Add: add})
		b.ask(s, c, 6, &proto.SubscribeRequest{Subscription: 5, Remove: remove[1:]})
		if got := len(s.subscription(false, 5).partitions); got != 1 {
			t.Fatalf("the subscription has %d partitions, want 1", got)
		}
	})
}

func TestClosedSubscriptionIsFreed(t *testing.T) {
	b, add := newWideBench(t)
	b.expectLittleKept(func(s *session, c *testConn) {
		b.ask(s, c, 5, &proto.SubscribeRequest{Add: add})
		decode(t, b.ask(s, c, 6, &proto.SubscribeRequest{Subscription: 5, Close: true}), &proto.SubscribeResponse{})
	})
}

func TestSubscriptionFreesTheQueuesOfABurst(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.expectLittleKept(func(s *session, c *testConn) {
		b.receive(s, proto.AppendFrame(nil, 5, &proto.SubscribeRequest{Add: []proto.SubscribePartition{subscribe(0, 0, 0)}}))
		for id := range uint64(500) { // these wait for the first change
			b.receive(s, proto.AppendFrame(nil, 6+id, &proto.SubscribeRequest{Subscription: 5}))
		}
		b.run()
		credit := s.subscription(false, 5).credit.(*byteCredit)
		for range 64 {
			credit.parked.Push(parkedPush{})
		}
		credit.removed(0)
	})
}

func TestSessionWithALongPollFreesTheMemoryOfABurst(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.expectLittleKept(func(s *session, _ *testConn) {
		s.inFlight.add(1)
		for id := range uint64(200) {
			s.inFlight.add(2 + id)
			s.scatter(2+id, 0, nil)
			s.delayed.Push(mail.Request{})
		}
		for token, sc := range s.scatters {
			delete(s.scatters, token)
			s.endPending(sc.id)
			s.delayed.Pop()
		}
	})
}

func TestPendingTableKeepsItsSizeUnderASteadyLoad(t *testing.T) {
	var table pendingTable
	if n := testing.AllocsPerRun(10, func() {
		for id := range uint64(100) {
			table.add(id)
		}
		for id := range uint64(100) {
			table.remove(id, &pending{})
		}
		table.trim()
	}); n != 0 {
		t.Errorf("%v allocations between two trims, want none", n)
	}
}
