package pulsemq

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestPollCombinesTheBufferedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		limit ConsumerOption
		size  int
		want  []int
	}{
		"small":         {ConsumerPollRecords(100), 10, []int{40}},
		"large":         {ConsumerPollRecords(100), 20_000, []int{40}},
		"poll records":  {ConsumerPollRecords(30), 2000, []int{30, 10}},
		"fetch records": {ConsumerFetchRecords(10), 10, []int{10, 10, 10, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, func(t *testing.T, mode ConsumerOption) {
				inBubble(t, 1, func(b *bubble) {
					k := b.consumer(mode, c.limit)
					b.send(0, 40, c.size)
					next := int64(0)
					for _, want := range c.want {
						records, err := k.Poll(within(b))
						b.must(err)
						if len(records) != want || records[0].Offset != next {
							b.Fatalf("got %d messages from offset %d, want %d from %d", len(records), records[0].Offset, want, next)
						}
						next += int64(want)
					}
				})
			})
		})
	}
}

func TestSmallPushesShareAnItem(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		k := b.consumer(ConsumerMode(ConsumerPush))
		b.send(0, 100, 10)
		k.mu.Lock()
		defer k.mu.Unlock()
		if n := len(k.parts[partKey{"t", 0}].items); n != 1 {
			b.Errorf("100 small pushes take %d items, want 1", n)
		}
	})
}

func TestFetchesReserveRoomForLargeBatches(t *testing.T) {
	const partitions, buffer = 16, 2 << 20
	inBubble(t, partitions, func(b *bubble) {
		for p := range partitions {
			b.send(p, 1, 900_000)
		}
		if n := b.consumer(ConsumerBufferBytes(buffer)).Buffered(); n == 0 || n > buffer {
			b.Errorf("buffered %d bytes, want up to %d", n, buffer)
		}
	})
}

func TestAPauseBetweenPollsKeepsAFullBuffer(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		inBubble(t, 4, func(b *bubble) {
			for p := range 4 {
				b.send(p, 10, 2000)
			}
			k := b.consumer(mode, ConsumerBufferBytes(20_000), ConsumerFetchBytes(10_000))
			before := k.Buffered()
			for p := range uint32(4) {
				b.must(k.Pause("t", p))
				if after := k.Buffered(); after < before || before == 0 {
					b.Fatalf("a pause left %d of %d buffered bytes, want all", after, before)
				}
			}
		})
	})
}

func TestStopAtEndLeavesThePositionBeforeLaterMessages(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		b.reject(ErrOverloaded, proto.CommandFetch)
		k := b.consumer(ConsumerStopAtEnd())
		b.send(0, 3, 10)
		b.heal()
		for _, err := range k.Records(within(b)) {
			b.must(err)
		}
		if at := k.Positions()[0].Position; at != 2 {
			b.Errorf("the position is %d, want 2", at)
		}
	})
}

func TestGroupCommitsPastAGap(t *testing.T) {
	for name, commit := range map[string]func(*bubble, *GroupConsumer, *Record){
		"Commit":       func(b *bubble, g *GroupConsumer, r *Record) { g.Ack(r); b.must(g.Commit(within(b))) },
		"CommitRecord": func(b *bubble, g *GroupConsumer, r *Record) { b.must(g.CommitRecord(within(b), r)) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(b *bubble) {
				g := b.group(GroupAutoCommit(0))
				b.send(0, 1, 10)
				records, err := g.Poll(within(b))
				b.must(err)
				b.broker.Partition("t", 0, func(l *fakebroker.Log) { l.Append(proto.AppendEmptyBatch(nil, 1, 5, 1), 1) })
				b.wantNothing(pollOf(g.Poll))
				if at := b.committed.Load(); at != 0 {
					b.Fatalf("the group committed %d by itself", at)
				}
				commit(b, g, &records[0])
				if at := b.committed.Load(); at != 5 {
					b.Errorf("committed %d, want 5", at)
				}
			})
		})
	}
}

func TestGroupReturnsNothingWhileItsSessionMayHaveExpired(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		g := b.group()
		heartbeats := b.broker.Requests(proto.CommandHeartbeat)
		for r, err := range g.Records(within(b)) {
			b.must(err)
			if g.Ack(r); r.Offset == 0 {
				g.renewSession(time.Now().Add(-time.Hour)) // as after a suspension
				continue
			}
			if synctest.Wait(); b.broker.Requests(proto.CommandHeartbeat) == heartbeats {
				b.Error("got a message before a heartbeat had renewed the session")
			}
			return
		}
		b.Error("the second message never arrived")
	})
}

func TestPushesBeyondTheBufferAreBoundedAndKept(t *testing.T) {
	const partitions, size, buffer = 32, 10_000, 100_000
	inBubble(t, partitions, func(b *bubble) {
		k := b.consumer(ConsumerBufferBytes(buffer))
		for p := range partitions {
			b.send(p, 1, size)
		}
		if n := k.Buffered(); n <= buffer || n > buffer*3/2+2*size {
			b.Errorf("buffered %d bytes, want more than %d by about half at most", n, buffer)
		}
		for p := range uint32(partitions - 1) {
			b.must(k.Pause("t", p))
		}
		b.must(pollOf(k.Poll)(within(b))) // paused partitions give way
		for p := range uint32(partitions - 1) {
			b.must(k.Resume("t", p))
		}
		read(b.T, k, partitions-1)
		b.wantNothing(pollOf(k.Poll))
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.bytes != 0 {
			b.Errorf("an empty buffer is charged %d bytes", k.bytes)
		}
	})
}
