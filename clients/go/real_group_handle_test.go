package pulsemq_test

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var errHandler = errors.New("the database is down")

// groupFixture is a broker with the topic "t", which the group "g" reads.
type groupFixture struct {
	*testing.T
	client *pulsemq.Client
	log    lines
}

func newGroupFixture(t *testing.T, partitions, records int) *groupFixture {
	t.Parallel()
	f := &groupFixture{T: t}
	f.client = processtest.Start(t).Connect(pulsemq.ClientLogger(slog.New(slog.NewTextHandler(&f.log, nil))))
	groupTopic(t, f.client, "t", partitions, records)
	return f
}

func (f *groupFixture) join(options ...pulsemq.GroupOption) *pulsemq.GroupConsumer {
	g, err := f.client.NewGroupConsumer("g", append(options, pulsemq.GroupTopics("t"))...)
	processtest.Must(f, err)
	return g
}

func (f *groupFixture) wantCommitted(want ...int64) {
	f.Helper()
	for partition, offset := range want {
		if got := max(committed(f.T, f.client, "g", uint32(partition)), 0); got != offset {
			f.Errorf("partition %d is committed at %d, want %d", partition, got, offset)
		}
	}
}

// handle runs a handler loop in the background, and returns the channel for its result.
func (f *groupFixture) handle(g *pulsemq.GroupConsumer, handle func(context.Context, *pulsemq.Record) error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- g.Handle(within(f.T), handle) }()
	return result
}

var stopAtEnd = pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd())

func TestRealBrokerOnlyASuccessfulHandlerFinishesAMessage(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error": func() error { return errHandler },
		"panic": func() error { panic(errHandler) },
		"exit":  func() error { runtime.Goexit(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			f := newGroupFixture(t, 1, 5)
			g, failing := f.join(stopAtEnd), true
			var seen []string
			handle := func(_ context.Context, r *pulsemq.Record) error {
				if seen = append(seen, string(r.Value)); r.Offset == 3 && failing {
					r.Value[0] = 'x'
					return fail()
				}
				return nil
			}
			if err := g.Handle(within(t), handle); err == nil || name == "error" && !errors.Is(err, errHandler) {
				t.Fatalf("got %v, want the handler's failure", err)
			}
			processtest.Must(t, g.Commit(within(t)))
			f.wantCommitted(3)
			failing = false
			processtest.Must(t, errors.Join(g.Handle(within(t), handle), g.Close(within(t))))
			if got := strings.Join(seen, ""); got != "012334" {
				t.Errorf("the handler got %s, want only message 3 twice", got)
			}
			f.wantCommitted(5)
		})
	}
}

func TestRealBrokerAFailedBatchIsRedeliveredWhole(t *testing.T) {
	f := newGroupFixture(t, 1, 9)
	g := f.join(stopAtEnd, pulsemq.GroupConsumerOptions(pulsemq.ConsumerPollRecords(4)))
	var failedAt int64
	err := g.HandleBatches(within(t), func(ctx context.Context, records []pulsemq.Record) error {
		failedAt = records[0].Offset
		if slices.Reverse(records); failedAt == 0 {
			return nil
		}
		return errors.Join(g.Commit(ctx), errHandler)
	})
	if !errors.Is(err, errHandler) {
		t.Fatalf("got %v, want the handler's error", err)
	}
	f.wantCommitted(failedAt)
	next := failedAt
	processtest.Must(t, g.HandleBatches(within(t), func(_ context.Context, records []pulsemq.Record) error {
		if records[0].Offset != next || len(records) > 4 {
			t.Errorf("got %d messages from offset %d, want up to 4 from %d", len(records), records[0].Offset, next)
		}
		next += int64(len(records))
		return nil
	}))
	processtest.Must(t, g.Close(within(t)))
	f.wantCommitted(9)
}

func TestRealBrokerASlowPartitionDoesNotDelayOthers(t *testing.T) {
	f := newGroupFixture(t, 2, 2000)
	g := f.join(pulsemq.GroupConcurrency(3))
	blocked, release, failed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	var next [2]int64 // the race detector checks that a partition's calls don't overlap
	result := f.handle(g, func(ctx context.Context, r *pulsemq.Record) error {
		if r.Offset != next[r.Partition] {
			t.Errorf("partition %d: got offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
		}
		if r.Partition == 0 {
			close(blocked)
			<-release
		} else if <-blocked; r.Offset == 999 {
			close(failed)
			return errHandler
		}
		next[r.Partition]++
		return ctx.Err()
	})
	<-failed
	processtest.Eventually(t, func() bool { return g.Positions()[1].Position == 999 }) // the loop has seen the failure
	processtest.Must(t, g.Commit(within(t)))
	f.wantCommitted(0, 999)
	if len(result) > 0 {
		t.Error("Handle did not wait for the running handler")
	}
	close(release)
	if err := <-result; !errors.Is(err, errHandler) {
		t.Errorf("got %v, want the handler's error", err)
	}
	processtest.Must(t, g.Close(within(t)))
	f.wantCommitted(1, 999)
}

func TestRealBrokerCloseWaitsForAHandlerUntilItsDeadline(t *testing.T) {
	f := newGroupFixture(t, 1, 5)
	g, closed := f.join(), make(chan error, 1)
	processtest.Must(t, g.Handle(within(t), func(ctx context.Context, _ *pulsemq.Record) error {
		go func() { closed <- g.Close(within(t)) }()
		closing(t, &groupApp{GroupConsumer: g})
		return ctx.Err()
	}))
	processtest.Must(t, <-closed)
	leftAt(t, f.client, "g", 1)

	g = f.join()
	started, release := make(chan context.Context), make(chan struct{})
	result := f.handle(g, func(ctx context.Context, _ *pulsemq.Record) error {
		started <- ctx
		<-release
		return nil
	})
	handlers := <-started
	if err := g.Close(ended()); err == nil || handlers.Err() == nil {
		t.Errorf("got %v, want an error and a canceled handler", err)
	}
	processtest.Must(t, <-result)
	close(release)
	processtest.Must(t, g.Commit(within(t)))
	leftAt(t, f.client, "g", 1)

	g = f.join()
	processtest.Must(t, g.Handle(within(t), func(context.Context, *pulsemq.Record) error { return g.Close(within(t)) }))
	leftAt(t, f.client, "g", 1)
}

// awaitRevocation waits until a member has stopped reading a partition that it still owns.
func (f *groupFixture) awaitRevocation(g *pulsemq.GroupConsumer) {
	processtest.Eventually(f, func() bool {
		return slices.ContainsFunc(g.Positions(), func(p pulsemq.PartitionPosition) bool { return p.Paused })
	})
}

func TestRealBrokerARebalanceWaitsForHandlersUntilItsDeadline(t *testing.T) {
	for name, inTime := range map[string]bool{"in time": true, "too late": false} {
		t.Run(name, func(t *testing.T) {
			// The consumer has the last quarter of the timeout to hand its partition over.
			f, timeout := newGroupFixture(t, 2, 2), 12*time.Second
			if inTime {
				timeout = time.Minute
			}
			g := f.join(pulsemq.GroupConcurrency(2), pulsemq.GroupRebalanceTimeout(timeout))
			started, release := make(chan struct{}, 2), make(chan struct{})
			result := f.handle(g, func(ctx context.Context, _ *pulsemq.Record) error {
				started <- struct{}{}
				select {
				case <-release:
				case <-ctx.Done():
				}
				return ctx.Err()
			})
			<-started
			<-started
			second, want := f.join(), int64(0)
			if inTime {
				f.awaitRevocation(g)
				close(release)
				want = 1
			}
			got, err := second.WaitAssigned(within(t))
			if processtest.Must(t, err); got[0].Offset != want {
				t.Errorf("the next consumer starts at %d, want %d", got[0].Offset, want)
			}
			if warned := strings.Contains(f.log.String(), "its next consumer repeats them"); warned == inTime {
				t.Errorf("the log is %q", f.log.String())
			}
			if !inTime {
				close(release)
			}
			processtest.Must(t, errors.Join(g.Close(within(t)), <-result))
		})
	}
}

func TestRealBrokerAHandlerOutlastsItsTopic(t *testing.T) {
	f := newGroupFixture(t, 1, 2)
	g := f.join()
	var handled atomic.Int64
	result := f.handle(g, func(context.Context, *pulsemq.Record) error { handled.Add(1); return nil })
	processtest.Eventually(t, func() bool { return handled.Load() == 2 })
	_, err := f.client.Admin().DeleteTopic(within(t), "t")
	processtest.Must(t, err)
	processtest.Eventually(t, func() bool { return len(g.Assignment()) == 0 })
	groupTopic(t, f.client, "t", 1, 3)
	processtest.Eventually(t, func() bool { return handled.Load() == 5 || len(result) > 0 })
	processtest.Must(t, errors.Join(g.Close(within(t)), <-result))
	f.wantCommitted(3)
}

func TestRealBrokerAnAbortedTransactionRewindsAHandler(t *testing.T) {
	f := newGroupFixture(t, 2, 6)
	g := f.join(stopAtEnd, pulsemq.GroupConcurrency(2))
	var aborted [2]bool
	var offsets [2][]int64
	processtest.Must(t, g.Handle(within(t), func(ctx context.Context, r *pulsemq.Record) error {
		err := f.client.Transact(ctx, func(tx *pulsemq.Tx) error {
			if tx.AckRecord(g, r); r.Offset == 1 && !aborted[r.Partition] {
				aborted[r.Partition] = true
				return errHandler
			}
			return nil
		})
		if err == nil {
			offsets[r.Partition] = append(offsets[r.Partition], r.Offset)
		} else if !errors.Is(err, errHandler) {
			return err
		}
		return nil
	}))
	if want := []int64{0, 1, 2}; !slices.Equal(offsets[0], want) || !slices.Equal(offsets[1], want) {
		t.Errorf("transactions committed %v, want each message once", offsets)
	}
}

// pollAll polls until it has n messages. It acks all but the last poll.
func (f *groupFixture) pollAll(g *pulsemq.GroupConsumer, n int) {
	var records []pulsemq.Record
	for ; n > 0; n -= len(records) {
		g.AckBatch(records)
		var err error
		records, err = g.Poll(within(f.T))
		processtest.Must(f, err)
	}
}

func TestRealBrokerARebalanceGetsTheAcksOfACollector(t *testing.T) {
	for name, inCallback := range map[string]bool{"in the loop": false, "in the revoke callback": true} {
		t.Run(name, func(t *testing.T) {
			f := newGroupFixture(t, 2, 2)
			collected := make(chan []pulsemq.Record, 1)
			options := []pulsemq.GroupOption{pulsemq.GroupAutoCommit(0), pulsemq.GroupRebalanceTimeout(time.Hour)}
			if inCallback {
				options = append(options, pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
					Revoked: func(_ context.Context, g *pulsemq.GroupConsumer, _ []pulsemq.GroupPartition) { g.AckBatch(<-collected) }}))
			}
			g := f.join(options...)
			var all []pulsemq.Record
			for len(all) < 2 {
				records, err := g.Poll(within(t))
				processtest.Must(t, err)
				all = append(all, records...)
			}
			collected <- all
			close(collected)
			go g.Poll(within(t))
			second := f.join()
			if !inCallback {
				f.awaitRevocation(g)
				g.AckBatch(all)
			}
			got, err := second.WaitAssigned(within(t))
			if processtest.Must(t, err); got[0].Offset != 1 || strings.Contains(f.log.String(), "repeats them") {
				t.Errorf("the next consumer starts at %d, want 1; the log is %q", got[0].Offset, f.log.String())
			}
		})
	}
}

func TestRealBrokerACommitAfterCloseIsStoredOrFails(t *testing.T) {
	f := newGroupFixture(t, 1, 2)
	closedWith := func(n int) *pulsemq.GroupConsumer {
		g := f.join(pulsemq.GroupAutoCommit(0))
		f.pollAll(g, n)
		processtest.Must(t, g.Close(within(t)))
		return g
	}
	first := closedWith(2)
	second := closedWith(2)
	for range 2 {
		if err := first.Commit(within(t)); !errors.Is(err, pulsemq.ErrStaleEpoch) {
			t.Errorf("after a takeover: got %v, want STALE_EPOCH", err)
		}
	}
	processtest.Must(t, second.Commit(within(t)))
	f.wantCommitted(2)
	sendNumbers(t, f.client, "t", 1, 2, 3)
	third := closedWith(1)
	if f.client.Close(); third.Commit(within(t)) == nil {
		t.Error("a commit succeeded without a client")
	}
}

func TestRealBrokerABatchHandlerAllocatesNothingPerMessage(t *testing.T) {
	const count = 100_000
	client := processtest.Start(t).Connect()
	groupTopic(t, client, "t", 1, count)
	g, err := client.NewGroupConsumer("g", pulsemq.GroupTopics("t"), stopAtEnd)
	processtest.Must(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	processtest.Must(t, g.HandleBatches(within(t), func(context.Context, []pulsemq.Record) error { return nil }))
	if runtime.ReadMemStats(&after); after.Mallocs-before.Mallocs > count/10 {
		t.Errorf("%d messages took %d allocations", count, after.Mallocs-before.Mallocs)
	}
}

func TestRealBrokerAHandlerThatSendsAllocatesNothingPerMessage(t *testing.T) {
	const count = 100_000
	client := processtest.Start(t).Connect()
	groupTopic(t, client, "t", 1, count)
	groupTopic(t, client, "out", 1, 0)
	g, err := client.NewGroupConsumer("g", pulsemq.GroupTopics("t"), stopAtEnd)
	processtest.Must(t, err)
	p, err := client.NewProducer()
	processtest.Must(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	processtest.Must(t, g.Handle(within(t), func(ctx context.Context, r *pulsemq.Record) error {
		return p.SendAsync(ctx, &pulsemq.Message{Topic: "out", Value: r.Value}, nil)
	}))
	if runtime.ReadMemStats(&after); after.Mallocs-before.Mallocs > count/2 {
		t.Errorf("%d messages took %d allocations", count, after.Mallocs-before.Mallocs)
	}
	processtest.Must(t, g.Close(within(t)))
	leftAt(t, client, "g", count)
}

func TestRealBrokerAFailedAssignmentCallbackEndsTheConsumer(t *testing.T) {
	prepare := func(err error) pulsemq.GroupOption {
		return pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
			Prepare: func(context.Context, *pulsemq.GroupConsumer, []pulsemq.GroupPartition) error { return err }})
	}
	for name, callback := range map[string]pulsemq.GroupOption{
		"error":  prepare(errHandler),
		"closed": prepare(errors.Join(errHandler, pulsemq.ErrClosed)), // Handle must not take it for a clean shutdown
		"panic":  pulsemq.GroupOnAssigned(func([]pulsemq.GroupPartition) { panic(errHandler) }),
	} {
		t.Run(name, func(t *testing.T) {
			f := newGroupFixture(t, 1, 5)
			err := <-f.handle(f.join(callback), func(context.Context, *pulsemq.Record) error {
				t.Error("a message was delivered")
				return nil
			})
			if err == nil || !strings.Contains(err.Error(), errHandler.Error()) {
				t.Errorf("Handle returned %v, want the callback's error", err)
			}
			if records, err := f.join().Poll(within(t)); err != nil || records[0].Offset != 0 {
				t.Errorf("the next consumer got %d messages and %v, want to start at offset 0", len(records), err)
			}
		})
	}
}

func TestRealBrokerALoopGivesEachPartitionItsTurn(t *testing.T) {
	const backlog = 1000 // at least 10 seconds of work
	f := newGroupFixture(t, 2, 0)
	p, err := f.client.NewProducer()
	processtest.Must(t, err)
	for range backlog {
		processtest.Must(t, p.SendAsync(within(t), &pulsemq.Message{Topic: "t", Partition: pulsemq.PartitionNumber(0)}, nil))
	}
	processtest.Must(t, p.Flush(within(t)))
	g := f.join()
	for r, err := range g.Records(within(t)) {
		switch processtest.Must(t, err); {
		case r.Partition == 1:
			return
		case r.Offset == 0:
			_, err := p.Send(within(t), &pulsemq.Message{Topic: "t", Partition: pulsemq.PartitionNumber(1)})
			processtest.Must(t, err)
		case r.Offset == backlog/2:
			t.Fatalf("a message is still waiting after %d of another partition", r.Offset)
		}
		time.Sleep(10 * time.Millisecond) // the work
		g.Ack(r)
	}
	t.Error("the loop has ended early")
}
