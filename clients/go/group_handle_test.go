package pulsemq

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// handleInBackground runs a handler loop, and returns the channel for its result.
func handleInBackground(ctx context.Context, g *GroupConsumer, handle func(context.Context, *Record) error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- g.Handle(ctx, handle) }()
	synctest.Wait()
	return result
}

func TestAGroupHandlerOutlastsTemporaryErrors(t *testing.T) {
	for _, command := range []proto.Command{proto.CommandFetch, proto.CommandHeartbeat} {
		inBubble(t, 1, func(b *bubble) {
			if command == proto.CommandFetch {
				b.reject(ErrNotAllowed, command)
			}
			g := b.group()
			b.reject(ErrNotAllowed, command)
			result := handleInBackground(b.Context(), g, func(context.Context, *Record) error { return nil })
			time.Sleep(20 * time.Second)
			b.heal()
			b.send(0, 1, 10)
			time.Sleep(15 * time.Second)
			b.must(g.Close(within(b)))
			if err := <-result; err != nil || b.committed.Load() != 1 {
				b.Errorf("%v: got %v and offset %d, want nil and 1", command, err, b.committed.Load())
			}
			b.wantLoggedOnce("failed; still trying")
		})
	}
}

func TestAGroupHandlerEndsWhenOnlyTheApplicationCanHelp(t *testing.T) {
	for want, fault := range map[error]func(*bubble) *GroupConsumer{
		ErrNoOffset:        func(b *bubble) *GroupConsumer { return b.group(GroupStartNone()) },
		ErrInvalidRequest:  func(b *bubble) *GroupConsumer { b.reject(ErrInvalidRequest, proto.CommandFetch); return b.group() },
		ErrUnauthenticated: func(b *bubble) *GroupConsumer { defer b.rejectLogins(rejectedAsInvalid); return b.group() },
	} {
		inBubble(t, 1, func(b *bubble) {
			ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
			defer cancel()
			if err := fault(b).Handle(ctx, func(context.Context, *Record) error { return nil }); !errors.Is(err, want) {
				b.Errorf("got %v, want %v", err, want)
			}
		}, fixedPassword, usualReconnects)
	}
}

func TestAHungHandlerLeavesItsGroupUntilItReturns(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		g := b.group(GroupMaxPollInterval(10 * time.Second))
		release, calls := make(chan struct{}), 0
		result := handleInBackground(b.Context(), g, func(ctx context.Context, _ *Record) error {
			<-release
			calls++
			return ctx.Err()
		})
		time.Sleep(time.Minute)
		if members := b.broker.Members("g"); len(members) > 0 || b.broker.Requests(proto.CommandJoinGroup) != 1 {
			b.Errorf("the group has the members %v, want the consumer to stay away", members)
		}
		close(release)
		time.Sleep(time.Second)
		b.must(g.Close(within(b)))
		if err := <-result; err != nil || calls != 2 || b.committed.Load() != 1 {
			b.Errorf("got %v after %d calls and offset %d, want the canceled call to be repeated", err, calls, b.committed.Load())
		}
		b.wantLoggedOnce("a handler did not return in time", "its next consumer repeats them")
	})
}

func TestTwoHungHandlersBlockOnlyTheirPartition(t *testing.T) {
	inBubble(t, 2, func(b *bubble) {
		b.send(0, 3, 10)
		g := b.group(GroupConcurrency(3), GroupMaxPollInterval(10*time.Second))
		ctx, cancel := context.WithCancel(b.Context())
		release := make(chan struct{})
		var calls [2]atomic.Int32
		handleInBackground(ctx, g, func(_ context.Context, r *Record) error {
			if calls[r.Partition].Add(1); r.Partition == 0 {
				<-release
			}
			return nil
		})
		time.Sleep(2 * time.Minute)
		b.send(1, 2, 10)
		time.Sleep(time.Minute)
		if hung, other := calls[0].Load(), calls[1].Load(); hung != 2 || other != 2 || b.committed.Load() != 2 {
			b.Errorf("got %d and %d calls and offset %d, want 2, 2 and 2", hung, other, b.committed.Load())
		}
		b.wantLoggedOnce("two calls of a partition are hung")
		cancel()
		time.Sleep(time.Minute)
		if members := b.broker.Members("g"); len(members) > 0 || b.broker.Requests(proto.CommandJoinGroup) != 3 {
			b.Errorf("the group has the members %v, want a canceled loop to stay away", members)
		}
		close(release)
	})
}

func TestAHungCallIsRepeatedAndItsLateResultIsIgnored(t *testing.T) {
	for _, late := range []error{nil, errors.New("the socket is dead")} {
		inBubble(t, 1, func(b *bubble) {
			b.send(0, 2, 10)
			g := b.group(GroupConcurrency(3), GroupMaxPollInterval(time.Minute))
			calls := make(chan chan error, 10)
			result := handleInBackground(b.Context(), g, func(context.Context, *Record) error {
				outcome := make(chan error)
				calls <- outcome
				return <-outcome
			})
			time.Sleep(90 * time.Second)
			if len(calls) != 2 {
				b.Fatalf("got %d calls, want the hung one and its repetition", len(calls))
			}
			<-calls <- late
			time.Sleep(5 * time.Second)
			if len(calls) != 1 || len(result) > 0 || b.committed.Load() > 0 {
				b.Fatalf("got %d calls, %d results and offset %d, want 1, 0 and 0", len(calls), len(result), b.committed.Load())
			}
			<-calls <- nil
			<-calls <- nil
			b.must(g.Close(within(b)))
			if err := <-result; err != nil || b.committed.Load() != 2 {
				b.Errorf("got %v and offset %d, want both messages to be committed", err, b.committed.Load())
			}
			b.wantLoggedOnce("a handler did not return in time", "its next consumer repeats them")
		})
	}
}

func TestAHungJobKeepsItsSlot(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		q := b.worker(QueueHandleTimeout(time.Second), QueueAckTimeout(time.Second))
		release := make(chan struct{})
		var calls atomic.Int32
		go q.Handle(b.Context(), func(context.Context, *QueueMessage) error {
			calls.Add(1)
			<-release
			return nil
		})
		time.Sleep(900 * time.Millisecond)
		before := b.broker.Requests(proto.CommandLease)
		time.Sleep(10 * time.Second)
		if more := b.broker.Requests(proto.CommandLease) - before; more > 0 {
			b.Errorf("the worker asked %d times for jobs that it can't start", more)
		}
		close(release)
		time.Sleep(time.Second)
		if calls.Load() < 2 {
			b.Error("the worker did not resume when its handler returned")
		}
		b.must(q.Close(within(b)))
	})
}

func TestReconnectsDoNotRenewAHungJobsLastLease(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		q := b.worker(QueueHandleTimeout(time.Second), QueueAckTimeout(10*time.Second))
		started := make(chan context.Context, 10)
		go q.Handle(b.Context(), func(ctx context.Context, _ *QueueMessage) error {
			started <- ctx
			<-ctx.Done()
			return ctx.Err()
		})
		job := <-started
		extensions := make(chan time.Duration, 10)
		b.broker.SetFault(func(m proto.Message) (f fakebroker.Fault) {
			switch m := m.(type) { // the fake broker can't restore a lease, so it would redeliver the job
			case *proto.LeaseRequest:
				m.CreditRecords = 0
			case *proto.SettleRequest:
				extensions <- (time.Duration(m.Ranges[0].DelayMs) * time.Millisecond).Round(time.Second)
				f.Respond = &proto.SettleResponse{Ranges: []proto.SettledResult{{Settled: 1}}}
			}
			return f
		})
		for range 2 {
			time.Sleep(4 * time.Second)
			b.broker.Node(1).DropAll()
		}
		time.Sleep(1500 * time.Millisecond)
		if job.Err() != nil || len(extensions) != 2 {
			b.Fatalf("got the cause %v after %d extensions, want a job that both reconnects reclaimed",
				context.Cause(job), len(extensions))
		}
		if first, second := <-extensions, <-extensions; first != 6*time.Second || second != 2*time.Second {
			b.Errorf("the job was extended by %v and %v, want the rest of its lease", first, second)
		}
		time.Sleep(time.Second)
		if cause := context.Cause(job); !errors.Is(cause, ErrLeaseLost) {
			b.Errorf("got the cause %v at the end of the lease, want %v", cause, ErrLeaseLost)
		}
		b.must(q.Close(within(b)))
	})
}

func TestAHungJobDoesNotStarveOtherReaders(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		q := b.worker(QueueHandleTimeout(time.Second), QueueAckTimeout(time.Second))
		release := make(chan struct{})
		go q.Handle(b.Context(), func(context.Context, *QueueMessage) error {
			<-release
			return nil
		})
		time.Sleep(10 * time.Second)
		b.send(0, 10, 10)
		for range 10 {
			job, err := q.Poll(within(b))
			if err != nil {
				b.Errorf("got %v, want a job for a Poll that can run it", err)
				break
			}
			job.Ack()
		}
		close(release)
		b.must(q.Close(within(b)))
	})
}

func TestARegainedPartitionWaitsForItsOldHandler(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		g := b.group(GroupConcurrency(2))
		release, started := make(chan struct{}), make(chan context.Context, 2)
		handleInBackground(b.Context(), g, func(ctx context.Context, _ *Record) error {
			started <- ctx
			<-release
			return nil
		})
		b.broker.RemoveMember("g", g.MemberID())
		time.Sleep(10 * time.Second)
		if cause := context.Cause(<-started); len(started) > 0 || !errors.Is(cause, ErrStaleEpoch) || len(g.Assignment()) != 1 {
			b.Fatalf("got %d more calls and the cause %v, want none and a canceled first call", len(started), cause)
		}
		close(release)
		if synctest.Wait(); len(started) != 1 {
			b.Error("the late success counted, so the message was not handled again")
		}
		b.wantLoggedOnce("no longer in its group")
	})
}

func TestOnlyOneHandlerLoopReadsAGroup(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g, nothing := b.group(), func(context.Context, *Record) error { return nil }
		ctx, cancel := context.WithCancel(b.Context())
		result := handleInBackground(ctx, g, nothing)
		errs := []error{g.Handle(ctx, nothing), pollOf(g.Poll)(ctx)}
		for _, err := range g.Records(ctx) {
			errs = append(errs, err)
		}
		if !slices.Equal(errs, []error{errHandling, errHandling, errHandling}) {
			b.Errorf("got %v, want three rejections", errs)
		}
		if cancel(); !errors.Is(<-result, context.Canceled) {
			b.Error("Handle did not return its context's error")
		}
		b.wantNothing(pollOf(g.Poll))
		for _, options := range [][]GroupOption{{GroupConcurrency(0)}, {GroupConcurrency(2), GroupConsumerOptions(ConsumerReuse())}} {
			if _, err := b.client.NewGroupConsumer("g", append(options, GroupTopics("t"))...); err == nil {
				b.Error("an invalid concurrency was accepted")
			}
		}
	})
}

func TestALostLeaseIsLogged(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		q := b.worker(QueueHandleTimeout(time.Second), QueueAckTimeout(time.Second))
		b.must(q.Handle(within(b), func(ctx context.Context, m *QueueMessage) error {
			<-ctx.Done()
			return q.Close(within(b))
		}))
		synctest.Wait()
		b.wantLoggedOnce("has lost its lease", "QueueHandleTimeout")
	})
}

func TestAStartThatCannotBeStoredIsRetriedAndFailsTheClose(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		options := []GroupOption{GroupAutoCommit(0), GroupStart(StartLatest())}
		b.must(b.group(options...).Close(within(b)))
		b.reject(ErrNotAllowed, proto.CommandCommitOffset)
		if err := b.group(options...).Close(within(b)); !errors.Is(err, ErrNotAllowed) {
			b.Errorf("Close returned %v, want the commit's error", err)
		}
		b.group(options...)
		b.committed.Store(-1)
		b.rejection.Store(nil)
		time.Sleep(groupRetry.Max * 2)
		if got := b.committed.Load(); got != 0 {
			b.Errorf("the stored start is %d after the fault has ended, want 0", got)
		}
	})
}

// handledAfterFailure stores offsets 0 to 4 in one batch. The handler for offset 2 calls before, and then fails. It
// returns the offsets that the next Handle gets.
func handledAfterFailure(b *bubble, before func(context.Context, *GroupConsumer, *Record)) (offsets []int64) {
	store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c", "d", "e")
	g, failure := b.group(), errors.New("failed")
	if err := g.Handle(within(b), func(ctx context.Context, r *Record) error {
		if r.Offset < 2 {
			return nil
		}
		before(ctx, g, r)
		return failure
	}); !errors.Is(err, failure) {
		b.Fatalf("got %v, want the handler's error", err)
	}
	if err := g.Handle(within(b), func(_ context.Context, r *Record) error {
		offsets = append(offsets, r.Offset)
		return nil
	}); !errors.Is(err, context.DeadlineExceeded) {
		b.Fatalf("got %v, want Handle to keep waiting", err)
	}
	return offsets
}

func TestAHandlerThatCommitsAndFailsSkipsNoLaterMessage(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		got := handledAfterFailure(b, func(ctx context.Context, g *GroupConsumer, r *Record) {
			if err := g.CommitRecord(ctx, r); err != nil {
				b.Error(err)
			}
		})
		if want := []int64{3, 4}; !slices.Equal(got, want) {
			b.Errorf("got offsets %v, want %v", got, want)
		}
	})
}

func TestAFailedHandlerIsRepeatedUnlessItsSeekSucceeded(t *testing.T) {
	for seekFails, want := range map[bool][]int64{true: {2, 3, 4}, false: {4}} {
		inBubble(t, 1, func(b *bubble) {
			got := handledAfterFailure(b, func(ctx context.Context, g *GroupConsumer, _ *Record) {
				to := StartOffset(4)
				if seekFails {
					to = StartOffset(-5)
				}
				if err := g.Seek(ctx, "t", 0, to); (err != nil) != seekFails {
					b.Errorf("Seek returned %v, want a failure: %t", err, seekFails)
				}
			})
			if !slices.Equal(got, want) {
				b.Errorf("the seek fails: %t; got offsets %v, want %v", seekFails, got, want)
			}
		})
	}
}

func TestAHandoverWaitsForAnAckUntilItsDeadline(t *testing.T) {
	for acked, want := range map[time.Duration]time.Duration{10 * time.Second: 10 * time.Second, time.Hour: 45 * time.Second} {
		inBubble(t, 1, func(b *bubble) {
			b.send(0, 1, 10)
			g := b.group(GroupAutoCommit(0))
			records := b.poll(g, 0)
			go g.Poll(b.Context())
			defer time.AfterFunc(acked, func() { g.AckBatch(records) }).Stop()
			began := time.Now()
			if g.awaitHandover(b.Context(), []partKey{{"t", 0}}); time.Since(began) != want {
				b.Errorf("with an ack after %v, the handover took %v, want %v", acked, time.Since(began), want)
			}
		})
	}
}

// A bulk writer seeks back after a failed write, and may still commit when it shuts down.
func TestACommitDoesNotPassTheTargetOfAFailedSeek(t *testing.T) {
	for to, want := range map[Start]int64{StartOffset(1): 1, StartEarliest(): 0, StartLatest(): 3} {
		inBubble(t, 1, func(b *bubble) {
			store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
			g := b.group(GroupAutoCommit(0))
			g.AckBatch(b.poll(g, 0))
			canceled, cancel := context.WithCancel(b.Context())
			cancel()
			if err := g.Seek(canceled, "t", 0, to); err == nil {
				b.Fatalf("a canceled seek to %v succeeded", to)
			}
			b.must(g.Commit(within(b)))
			if got := max(b.committed.Load(), 0); got != want {
				b.Errorf("after a failed seek to %v, got the committed offset %d, want %d", to, got, want)
			}
		})
	}
}

func TestAFailedSeekRedeliversTheOpenMessages(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
		g := b.group()
		g.Ack(&b.poll(g, 0)[0])
		if g.Seek(within(b), "t", 0, StartOffset(-5)) == nil {
			b.Fatal("an invalid seek succeeded")
		}
		b.must(g.Commit(within(b)))
		b.wantCommitted(1)
		b.poll(g, 1)
	})
}

func TestABacklogDoesNotStarveAnotherPartition(t *testing.T) {
	for name, c := range map[string]struct {
		batches   bool
		stored    int   // messages in each stored batch
		quickOnes int64 // the handler slows down after this many messages
		want      time.Duration
	}{
		"small stored batches":      {false, 1, 0, 2 * time.Second},
		"a large stored batch":      {false, 3000, 0, 2 * time.Second},
		"a handler that slows down": {false, 3000, 600, 2 * time.Second},
		"a batch handler":           {true, 1, 0, 11 * time.Second},
	} {
		inBubble(t, 2, func(b *bubble) {
			for range 3000 / c.stored {
				store(b.broker, "t", 0, 1, CompressionNone, slices.Repeat([]string{"x"}, c.stored)...)
			}
			g, handled, next := b.group(), make(chan struct{}), int64(0)
			go g.handle(b.Context(), c.batches, func(_ context.Context, records []Record) error {
				for _, r := range records {
					if r.Partition == 1 {
						close(handled)
						continue
					}
					if r.Offset != next {
						b.Errorf("%s: got offset %d, want %d", name, r.Offset, next)
					}
					if next++; next > c.quickOnes {
						time.Sleep(50 * time.Millisecond)
					}
				}
				return nil
			})
			time.Sleep(6 * time.Second)
			b.send(1, 1, 1000)
			select {
			case <-handled:
			case <-time.After(c.want):
				b.Errorf("%s: the other partition's message is still waiting after %v", name, c.want)
			}
			b.must(g.Close(context.Background()))
		})
	}
}

func TestASeekKeepsFinishedMessages(t *testing.T) {
	for _, c := range []struct{ to, want int64 }{{3, 3}, {1, 1}, {5, 3}, {-5, 3}} {
		inBubble(t, 1, func(b *bubble) {
			store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c", "d", "e")
			g := b.group()
			handleInBackground(b.Context(), g, func(ctx context.Context, r *Record) error {
				if r.Offset < 3 {
					return nil
				}
				for range 2 {
					if err := g.Seek(ctx, "t", 0, StartOffset(c.to)); (err != nil) != (c.to < 0) {
						b.Errorf("seeking to %d: %v", c.to, err)
					}
				}
				return g.Pause("t", 0)
			})
			if at := g.Assignment()[0].Offset; c.to >= 0 && at != c.to {
				b.Errorf("got the position %d, want %d", at, c.to)
			}
			b.must(g.Close(within(b)))
			if got := b.committed.Load(); got != c.want {
				b.Errorf("after a seek to %d, got the committed offset %d, want %d", c.to, got, c.want)
			}
		})
	}
}

func TestCloseRetriesTheLastCommitUntilItsDeadline(t *testing.T) {
	for _, c := range []struct {
		deadline, outage time.Duration // without a deadline, Close has 30 seconds
		stored           bool
	}{
		{50 * time.Second, 40 * time.Second, true},
		{10 * time.Second, 18 * time.Second, false},
		{0, 18 * time.Second, true},
		{0, 40 * time.Second, false},
	} {
		inBubble(t, 1, func(b *bubble) {
			b.send(0, 1, 10)
			g := b.group()
			b.reject(ErrShuttingDown, proto.CommandCommitOffset)
			handleInBackground(b.Context(), g, func(context.Context, *Record) error { return nil })
			defer time.AfterFunc(c.outage, b.heal).Stop()
			ctx, cancel := context.WithTimeout(b.Context(), c.deadline)
			defer cancel()
			if c.deadline == 0 {
				ctx = b.Context()
			}
			if err := g.Close(ctx); (err == nil) != c.stored || (b.committed.Load() == 1) != c.stored {
				b.Errorf("%+v: got %v and offset %d", c, err, b.committed.Load())
			}
		})
	}
}
