package pulsemq_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// ended is a context that is over, as that of a program is when it is told to end.
func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// leftAt says that a group has no members, and where it goes on.
func leftAt(t *testing.T, client *pulsemq.Client, group string, offset int64) {
	t.Helper()
	d, err := client.Admin().DescribeGroup(within(t), group)
	if err != nil || len(d.Members) != 0 {
		t.Errorf("the group has the members %+v, %v", d.Members, err)
	}
	if at := committed(t, client, group, 0); at != offset {
		t.Errorf("committed is %d, want %d", at, offset)
	}
}

// closing waits until a Close that was called elsewhere has begun.
func closing(t *testing.T, a *groupApp) {
	t.Helper()
	processtest.Eventually(t, func() bool {
		_, err := a.WaitAssigned(within(t))
		if !errors.Is(err, pulsemq.ErrClosed) {
			processtest.Must(t, err)
		}
		return err != nil
	})
}

// TestRealBrokerGroupCloseAtRecord closes a member while a record is processed: it is finished and
// committed, and only then does the partition go. A second Close waits for the same end.
func TestRealBrokerGroupCloseAtRecord(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	t.Run("waits", func(t *testing.T) {
		t.Parallel()
		groupTopic(t, client, "waits", 1, 5)
		busy, release := make(chan struct{}), make(chan struct{})
		a := openApp(t, client, "waits", "waits").run(func(r *pulsemq.Record) {
			if r.Offset == 2 {
				close(busy)
				<-release
			}
		})
		<-busy
		closed := make(chan error, 2)
		for range 2 {
			go func() { closed <- a.Close(within(t)) }()
		}
		closing(t, a)
		select {
		case err := <-closed:
			t.Errorf("Close has not waited: %v", err)
		default:
		}
		if a.called("revoked 0@2") || a.called("revoked 0@3") {
			t.Error("a partition is revoked while a record of it is processed")
		}
		close(release)
		for range 2 {
			if err := <-closed; err != nil {
				t.Error(err)
			}
		}
		leftAt(t, client, "waits", 3)
		a.sees("0 1 2")
	})
	t.Run("until its context ends", func(t *testing.T) {
		t.Parallel()
		groupTopic(t, client, "until", 1, 5)
		busy, release := make(chan struct{}), make(chan struct{})
		a := openApp(t, client, "until", "until",
			pulsemq.GroupSessionTimeout(10*time.Minute)).run(func(r *pulsemq.Record) {
			if r.Offset == 2 {
				close(busy)
				<-release
			}
		})
		<-busy
		if err := a.Close(ended()); err == nil {
			t.Error("nothing says that a record was not finished")
		}
		leftAt(t, client, "until", 2)
		close(release)
		a.loop.Wait()
	})
	t.Run("in the loop", func(t *testing.T) {
		t.Parallel()
		groupTopic(t, client, "inside", 1, 5)
		a := openApp(t, client, "inside", "inside")
		for r, err := range a.Records(within(t)) {
			if err != nil {
				t.Fatal(err)
			}
			if r.Offset == 2 {
				if err := a.Close(context.Background()); err != nil {
					t.Error(err)
				}
			}
			a.Ack(r)
		}
		leftAt(t, client, "inside", 2)
	})
	t.Run("with its client", func(t *testing.T) {
		t.Parallel()
		groupTopic(t, client, "client", 1, 5)
		other := connect(t, b)
		a := openApp(t, other, "client", "client", pulsemq.GroupSessionTimeout(10*time.Minute),
			pulsemq.GroupAutoCommit(time.Hour)).run(nil)
		a.sees("0 1 2 3 4")
		if err := other.Close(); err != nil {
			t.Error(err)
		}
		a.loop.Wait()
		leftAt(t, client, "client", 5)
	})
}

// TestRealBrokerGroupEndsWithItsContext ends the context of a loop, and closes with it: the loop
// ends with the record at hand, and without an error; that record is committed, and the member has
// left, although its session is long.
func TestRealBrokerGroupEndsWithItsContext(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 500)
	a := openApp(t, client, "g", "t", pulsemq.GroupSessionTimeout(10*time.Minute),
		pulsemq.GroupAutoCommit(time.Hour))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	last := int64(-1)
	for r, err := range a.Records(ctx) {
		if err != nil {
			t.Fatal(err) // as log.Fatal would
		}
		a.Ack(r)
		if last = r.Offset; last == 2 {
			cancel()
		}
	}
	if last != 2 {
		t.Errorf("the loop went on to record %d", last)
	}
	if err := a.Close(ctx); err != nil {
		t.Error(err)
	}
	leftAt(t, client, "g", 3)
}

// A program that closes with a canceled context still commits, acks and leaves when the broker
// needs more than a second to respond.
func TestRealBrokerCanceledCloseWaitsForASlowBroker(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	groupTopic(t, client, "t", 1, 1)
	a := openApp(t, client, "g", "t", pulsemq.GroupAutoCommit(time.Hour)).run(nil)
	a.sees("0")
	q, err := client.NewQueueConsumer("q", pulsemq.QueueTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	processtest.Must(t, b.Halt())
	m.Ack()
	closed := make(chan error, 2)
	go func() { closed <- q.Close(ended()) }()
	time.Sleep(time.Second) // a worker first waits this long for jobs in transit
	go func() { closed <- a.Close(ended()) }()
	time.Sleep(1200 * time.Millisecond)
	if err := errors.Join(b.Resume(), <-closed, <-closed); err != nil {
		t.Error(err)
	}
	a.loop.Wait()
	leftAt(t, client, "g", 1)
	leftAt(t, client, "q", 1)
}

// TestRealBrokerGroupCloseDuringARevocation closes a member that is just giving a partition to another
// one. What it has processed of it is committed: the other one gets nothing again.
func TestRealBrokerGroupCloseDuringARevocation(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 2, 10)
	revoking, release := make(chan struct{}, 2), make(chan struct{})
	a := openApp(t, client, "g", "t", pulsemq.GroupAutoCommit(time.Hour),
		pulsemq.GroupOnRevoked(func([]pulsemq.GroupPartition) {
			revoking <- struct{}{}
			<-release
		})).run(nil)
	processtest.Eventually(t, func() bool { return len(a.values()) == 10 })
	b := openApp(t, client, "g", "t").run(nil)
	<-revoking
	closed := make(chan error, 1)
	go func() { closed <- a.Close(within(t)) }()
	closing(t, a)
	close(release)
	if err := <-closed; err != nil {
		t.Error(err)
	}
	a.loop.Wait()
	sendNumbers(t, client, "t", 2, 10, 12)
	processtest.Eventually(t, func() bool { return len(b.values()) >= 2 })
	if got := b.values(); len(got) != 2 {
		t.Errorf("the other one has processed %v", got)
	}
	b.stop()
}

// TestRealBrokerGroupCloseWithCallback closes a member whose callback hangs, and one from its own
// callback.
func TestRealBrokerGroupCloseWithCallback(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 3)
	t.Run("hangs", func(t *testing.T) {
		t.Parallel()
		called, release := make(chan struct{}), make(chan struct{})
		a := openApp(t, client, "hangs", "t",
			pulsemq.GroupOnAssigned(func([]pulsemq.GroupPartition) {
				close(called)
				<-release
			}))
		defer close(release)
		<-called
		if err := a.Close(ended()); err == nil {
			t.Error("nothing says that a callback hangs")
		}
		leftAt(t, client, "hangs", 0)
	})
	t.Run("closes", func(t *testing.T) {
		t.Parallel()
		closed := make(chan error, 1)
		a := openApp(t, client, "closes", "t", pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
			Assigned: func(_ context.Context, g *pulsemq.GroupConsumer,
				_ []pulsemq.GroupPartition) {
				closed <- g.Close(context.Background())
			},
		}))
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if _, err := a.Poll(within(t)); !errors.Is(err, pulsemq.ErrClosed) {
			t.Error(err)
		}
		leftAt(t, client, "closes", 0)
	})
}

// TestRealBrokerGroupDrain ends a program that polls: what its last Poll returned is processed and
// committed first.
func TestRealBrokerGroupDrain(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 5)
	a := openApp(t, client, "g", "t", pulsemq.GroupConsumerOptions(pulsemq.ConsumerPollRecords(3)))
	// A poll can stop early at the end of a batch, and the producer's timing decides where that is.
	records, err := a.Poll(within(t))
	if err != nil || len(records) == 0 || len(records) > 3 {
		t.Fatalf("%v, %v", records, err)
	}
	drained := make(chan error, 1)
	go func() { drained <- a.Drain(within(t)) }()
	closing(t, a)
	select {
	case err := <-drained:
		t.Errorf("Drain has not waited: %v", err)
	default:
	}
	a.AckBatch(records)
	if _, err := a.Poll(within(t)); !errors.Is(err, pulsemq.ErrClosed) {
		t.Errorf("Poll while draining: %v", err)
	}
	if err := <-drained; err != nil {
		t.Error(err)
	}
	leftAt(t, client, "g", int64(len(records)))
}

// TestRealBrokerGroupDrainWithoutPoll ends programs that do not poll again once they are told to
// end: the commit of what they had is what Drain waits for.
func TestRealBrokerGroupDrainWithoutPoll(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	for name, commit := range map[string]func(*pulsemq.GroupConsumer, []pulsemq.Record) error{
		"all": func(g *pulsemq.GroupConsumer, _ []pulsemq.Record) error {
			return g.Commit(within(t))
		},
		"record": func(g *pulsemq.GroupConsumer, r []pulsemq.Record) error {
			g.AckBatch(r[:len(r)-1])
			return g.CommitRecord(within(t), &r[len(r)-1])
		},
		"offset": func(g *pulsemq.GroupConsumer, r []pulsemq.Record) error {
			return g.CommitOffset(within(t), r[0].Topic, 0, r[len(r)-1].Offset+1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			groupTopic(t, client, name, 1, 5)
			a := openApp(t, client, name, name, pulsemq.GroupAutoCommit(0))
			records, err := a.Poll(within(t))
			if err != nil {
				t.Fatal(err)
			}
			drained := make(chan error, 1)
			go func() { drained <- a.Drain(within(t)) }()
			closing(t, a)
			if err := commit(a.GroupConsumer, records); err != nil {
				t.Error(err)
			}
			if err := <-drained; err != nil {
				t.Error(err)
			}
			leftAt(t, client, name, records[len(records)-1].Offset+1)
		})
	}
}

// TestRealBrokerGroupCloseWhileBrokerRestarts closes a member while its broker is down: what was
// processed is committed once it is back.
func TestRealBrokerGroupCloseWhileBrokerRestarts(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	// A restart can take longer than Close retries. So the broker restarts first, and the dialer
	// keeps it unreachable until Close has tried a few times.
	var down atomic.Bool
	var rejected atomic.Int64
	client, err := pulsemq.Connect(within(t), b.Clients,
		pulsemq.ClientReconnect(5*time.Millisecond, 20*time.Millisecond),
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			if down.Load() {
				rejected.Add(1)
				return nil, syscall.ECONNREFUSED
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	groupTopic(t, client, "t", 1, 5)
	a := openApp(t, client, "g", "t", pulsemq.GroupAutoCommit(time.Hour),
		pulsemq.GroupSessionTimeout(10*time.Minute)).run(nil)
	a.sees("0 1 2 3 4")
	down.Store(true)
	b.Crash()
	b.Start()
	closed := make(chan error, 1)
	go func() { closed <- a.Close(within(t)) }()
	closing(t, a)
	rejected.Store(0)
	processtest.Eventually(t, func() bool { return rejected.Load() >= 6 || len(closed) > 0 })
	down.Store(false)
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
	leftAt(t, client, "g", 5)
}
