package netio

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/arena"
)

const (
	crowdArenaBytes = 16 << 20
	crowdSenders    = 16 // each takes a slab of 1 MiB
)

// crowd is a reactor whose arena is full of partly received batches.
type crowd struct {
	t     *testing.T
	r     *Reactor
	clock *testClock
	large []byte
	as    *Principal // of new connections
	slow  []*Ingest  // each has sent more than the one before
}

// sentBy returns how many bytes the crowd's sender i has sent.
func sentBy(i int) int { return 300 + i }

func newCrowd(t *testing.T) *crowd { return newCrowdOf(t, Anonymous) }

func newCrowdOf(t *testing.T, p *Principal) *crowd {
	r, clock, links := testReactor(1)
	r.settings.PartialBytesKept = crowdArenaBytes / 4
	memory, err := arena.New(crowdArenaBytes)
	if err != nil {
		t.Fatal(err)
	}
	links[0].Arena = memory.Divide(1, crowdArenaBytes, 1)[0]
	c := &crowd{t: t, r: r, clock: clock, as: p, large: testBatch(t, 1, 900_000)}
	for i := range crowdSenders {
		in, e := c.begin(c.large, sentBy(i))
		if e != nil {
			t.Fatal(e)
		}
		c.slow = append(c.slow, in)
	}
	t.Cleanup(func() {
		for _, in := range c.slow {
			in.Drop()
		}
		if p := r.partial[0]; len(p.list) != 0 || p.bytes != 0 {
			t.Fatalf("%d batches with %d bytes are still listed", len(p.list), p.bytes)
		}
		if err := memory.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// tick lets n ticks pass.
func (c *crowd) tick(n int64) {
	for range n {
		c.clock.now += int64(tickInterval)
		c.r.Tick()
	}
}

// wantNoRoom checks that new batches of every kind are rejected.
func (c *crowd) wantNoRoom() {
	c.t.Helper()
	small := testBatch(c.t, 1, 8)
	for _, b := range []struct {
		batch []byte
		sent  int
	}{{small, len(small)}, {c.large, len(c.large)}, {c.large, 1000}} {
		if _, e := c.begin(b.batch, b.sent); e != ErrOverloaded {
			c.t.Fatalf("%d of %d bytes got %v, want OVERLOADED", b.sent, len(b.batch), e)
		}
	}
}

// begin sends the first n bytes of a batch on a new connection.
func (c *crowd) begin(batch []byte, n int) (*Ingest, *proto.Error) {
	s := &testSocket{}
	s.conn = c.r.Open(s, echo("a"), Address{})
	s.conn.Principal = c.as
	in := NewIngest(s.conn)
	return &in, in.Begin(&Destination{Topic: testTopic, Partition: &testTopic.Partitions[0]},
		len(batch), batch[:n])
}

// stored checks that the shard got the batch, and returns its slab.
func (c *crowd) stored(batch []byte) *core.Slab {
	c.t.Helper()
	c.r.Flush()
	q, ok := c.r.links[0].Requests.Pop()
	if !ok || !bytes.Equal(q.Slab.Bytes[q.Start:q.Start+q.Bytes], batch) {
		c.t.Fatal("the shard did not get the batch")
	}
	return q.Slab
}

// finish sends the rest of every slow batch, and checks that exactly the first dropped of them are
// rejected.
func (c *crowd) finish(dropped int) {
	c.t.Helper()
	for i, in := range c.slow {
		if i < dropped && in.conn.ReadBuffer() != nil {
			c.t.Fatalf("sender %d can still read into the slab that it lost", i)
		}
		switch e := in.More(c.large[sentBy(i):]); {
		case i < dropped && e != ErrOverloaded:
			c.t.Fatalf("sender %d got %v, want OVERLOADED", i, e)
		case i >= dropped && e != nil:
			c.t.Fatalf("sender %d got %v", i, e)
		case e == nil:
			c.stored(c.large).Release()
		}
	}
}

func TestSlowBatchesDoNotBlockCompleteOnes(t *testing.T) {
	for _, test := range []struct {
		name           string
		bytes, dropped int
	}{
		{"packed", 8, 2}, // another size class needs a whole block
		{"own slab", 100_000, 2},
		{"same size class", 900_000, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, batch := newCrowd(t), testBatch(t, 1, test.bytes)
			c.tick(partialGraceTicks + 1)
			if _, e := c.begin(batch, len(batch)); e != nil {
				t.Fatal(e)
			}
			c.stored(batch).Release()
			c.finish(test.dropped)
		})
	}
}

// The senders that are furthest behind each share a block with one that is far ahead.
func TestPreemptionEmptiesOneBlock(t *testing.T) {
	c, small := newCrowd(t), testBatch(t, 1, 8)
	c.tick(partialGraceTicks + 1)
	for i := 1; i < crowdSenders; i += 2 {
		if e := c.slow[i].More(c.large[sentBy(i) : sentBy(i)+1000]); e != nil {
			t.Fatal(e)
		}
	}
	if _, e := c.begin(small, len(small)); e != nil {
		t.Fatal(e)
	}
	c.stored(small).Release()
	if dropped := c.r.Stats.SlabsRejected; dropped != 2 {
		t.Errorf("%d batches were dropped, want the 2 of one block", dropped)
	}
}

func TestLargeBatchesInEveryBlockLeaveRoomForASmallOne(t *testing.T) {
	c := newCrowd(t)
	c.slow[0].Drop() // its block stays in use
	for _, bytes := range []int{8, 100_000} {
		batch := testBatch(t, 1, bytes)
		if _, e := c.begin(batch, len(batch)); e != nil {
			t.Fatalf("a batch of %d bytes got %v, although a larger slab is free", bytes, e)
		}
		c.stored(batch).Release()
	}
}

func TestYoungBatchesAreNeverDropped(t *testing.T) {
	c := newCrowd(t)
	for range partialGraceTicks {
		c.wantNoRoom()
		c.tick(1)
	}
	c.wantNoRoom()
	c.finish(0)
}

// After a stall, a socket event may be handled before the tick that detects the stall.
func TestStalledBrokerDoesNotMakeBatchesSlow(t *testing.T) {
	c := newCrowd(t)
	c.clock.now += 60e9
	c.r.Turn()
	c.wantNoRoom()
	c.tick(1)
	c.wantNoRoom()
	c.finish(0)
}

func TestFailedPreemptionWaitsForTheNextTick(t *testing.T) {
	c := newCrowd(t)
	c.tick(partialGraceTicks + 1)
	for _, in := range c.slow {
		in.begunTick = c.r.ticks
	}
	c.wantNoRoom()
	for _, in := range c.slow {
		in.begunTick = 0 // another search would succeed
	}
	c.wantNoRoom()
	c.tick(1)
	if _, e := c.begin(c.large, len(c.large)); e != nil {
		t.Fatal(e)
	}
	c.stored(c.large).Release()
	c.finish(1)
}

func TestPartialBatchDisplacesSlowOne(t *testing.T) {
	c := newCrowd(t)
	c.tick(partialGraceTicks + 1)
	in, e := c.begin(c.large, 1000)
	if e == nil {
		e = in.More(c.large[1000:])
	}
	if e != nil {
		t.Fatal(e)
	}
	c.stored(c.large).Release()
	c.finish(1)
}

// The shard releases nothing, so complete batches take all the memory that they can get.
func TestSlowBatchesFinishWhileTheArenaStaysFull(t *testing.T) {
	for _, test := range []struct{ keptBytes, kept int }{{crowdArenaBytes / 4, 4}, {0, 1}} {
		c := newCrowd(t)
		c.r.settings.PartialBytesKept = test.keptBytes
		c.tick(partialGraceTicks + 1)
		for range crowdSenders - test.kept {
			if _, e := c.begin(c.large, len(c.large)); e != nil {
				t.Fatal(e)
			}
			defer c.stored(c.large).Release()
		}
		if _, e := c.begin(c.large, len(c.large)); e != ErrOverloaded {
			t.Fatalf("got %v, want OVERLOADED", e)
		}
		c.finish(crowdSenders - test.kept)
	}
}

func TestGraceTimeRestartsWhenReadingResumes(t *testing.T) {
	c := newCrowd(t)
	for _, in := range c.slow {
		in.conn.Pause(true)
	}
	c.tick(partialGraceTicks + 1)
	c.wantNoRoom()
	for _, in := range c.slow {
		in.conn.Pause(false)
	}
	c.tick(partialGraceTicks)
	c.wantNoRoom()
	c.tick(1)
	if _, e := c.begin(c.large, len(c.large)); e != nil {
		t.Fatal(e)
	}
	c.stored(c.large).Release()
	c.finish(1)
}

func TestNewPartialBatchesOfOnePrincipalDoNotBlockAnother(t *testing.T) {
	named := func(hash uint32) *Principal {
		return &Principal{identity: new(access.Identity), permissions: access.Everything, hash: hash}
	}
	c := newCrowdOf(t, named(1))
	c.wantNoRoom()
	c.as = named(2)
	if _, e := c.begin(c.large, len(c.large)); e != nil {
		t.Fatalf("another principal got %v", e)
	}
	c.r.Flush()
	q, _ := c.r.links[0].Requests.Pop()
	if q.Slab.Release(); q.Principal != 2 {
		t.Errorf("the shard got the batch from principal %d, want 2", q.Principal)
	}
}
