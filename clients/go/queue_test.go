package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// queued makes a topic with so many messages, by turns in its partitions.
func queued(t testing.TB, c *fakebroker.Cluster, client *Client, topic string, partitions,
	messages int) {
	t.Helper()
	c.Create(topic, partitions)
	p := producer(t, client)
	for i := range messages {
		if _, err := p.Send(within(t), &Message{Topic: topic,
			Partition: PartitionNumber(uint32(i % partitions)),
			Value:     fmt.Appendf(nil, "%d", i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Close(within(t)); err != nil {
		t.Fatal(err)
	}
}

func queueConsumer(t testing.TB, client *Client, options ...QueueOption) *QueueConsumer {
	t.Helper()
	q, err := client.NewQueueConsumer("mails",
		append([]QueueOption{QueueTopics("jobs")}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	q.mu.Lock()
	q.backoff.Min, q.backoff.Max = time.Millisecond, 10*time.Millisecond
	q.mu.Unlock()
	t.Cleanup(func() { q.Close(within(t)) })
	return q
}

// counts is what handlers have seen.
type counts struct {
	mu   sync.Mutex
	seen map[string]int
}

func (c *counts) add(m *QueueMessage) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seen = map[string]int{}
	}
	c.seen[string(m.Value)]++
	return len(c.seen)
}

func (c *counts) total() (messages, deliveries int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.seen {
		deliveries += n
	}
	return len(c.seen), deliveries
}

// Members share partitions, each message goes to one of them, and acknowledgements are sent
// together.
func TestQueueWorkersShareMessages(t *testing.T) {
	c := fake(t, 2)
	client := connect(t, c)
	queued(t, c, client, "jobs", 3, 300)
	var seen counts
	var by [3]counts
	var all sync.WaitGroup
	consumers := make([]*QueueConsumer, 3)
	for i := range consumers {
		consumers[i] = queueConsumer(t, client, QueueConcurrency(4), QueuePrefetch(8))
		all.Go(func() {
			err := consumers[i].Handle(within(t), func(_ context.Context, m *QueueMessage) error {
				if m.Attempt != 1 || m.Topic != "jobs" {
					t.Errorf("attempt %d of a message of topic %s", m.Attempt, m.Topic)
				}
				by[i].add(m)
				seen.add(m)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	until(t, "every message is acknowledged", func() bool {
		return c.Settled(proto.SettlementAck) == 300
	})
	for _, q := range consumers {
		if err := q.Close(within(t)); err != nil {
			t.Error(err)
		}
	}
	all.Wait()
	if messages, deliveries := seen.total(); messages != 300 || deliveries != 300 {
		t.Errorf("%d messages were delivered %d times, want 300 once", messages, deliveries)
	}
	if n := len(c.Members("mails")); n != 0 {
		t.Errorf("%d members are left", n)
	}
}

func TestOnePushWakesAPollForEachJob(t *testing.T) {
	const polls = 8
	c := fake(t, 1)
	client := connect(t, c)
	c.Create("jobs", 1)
	q := queueConsumer(t, client, QueuePrefetch(polls))
	var all sync.WaitGroup
	for range polls {
		all.Go(func() {
			if _, err := q.Poll(within(t)); err != nil {
				t.Errorf("a waiting Poll got no job: %v", err)
			}
		})
	}
	until(t, "every Poll waits", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.polls == polls
	})
	p := producer(t, client)
	for range polls {
		if err := p.SendAsync(within(t), &Message{Topic: "jobs"}, nil); err != nil {
			t.Fatal(err)
		}
	}
	all.Wait()
}

// The outcomes: done, again, again later, never, and what an error of the handler makes of it.
func TestQueueOutcomes(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 7)
	reported := make(chan string, 10)
	q := queueConsumer(t, client, QueueConcurrency(2),
		QueueOnError(func(m *QueueMessage, err error) {
			if errors.Is(err, ErrNoDeadLetterTopic) {
				reported <- string(m.Value)
			}
		}))
	var seen counts
	var all sync.WaitGroup
	all.Go(func() {
		q.Handle(within(t), func(ctx context.Context, m *QueueMessage) error {
			seen.add(m)
			switch v := string(m.Value); {
			case v == "1" && m.Attempt < 3:
				return errors.New("not yet")
			case v == "2" && m.Attempt < 2:
				return fmt.Errorf("wrapped: %w", RetryAfter(time.Millisecond, errors.New("later")))
			case v == "3":
				return Rejected(errors.New("no such user"))
			case v == "4":
				return errors.New("always")
			case v == "5" && m.Attempt == 1:
				return m.Nack(0, "by hand").Wait(ctx)
			case v == "6":
				if err := m.Ack().Wait(ctx); err != nil {
					t.Error(err)
				}
				return errors.New("too late to say") // it is acknowledged
			}
			return nil
		})
	})
	until(t, "everything has its outcome", func() bool {
		return c.Settled(proto.SettlementAck) == 5 && len(c.Dead("mails")) == 2
	})
	q.Close(within(t))
	all.Wait()
	if dead := []string{next(t, reported), next(t, reported)}; !slices.Contains(dead, "3") ||
		!slices.Contains(dead, "4") {
		t.Errorf("the program hears that %v are dead", dead)
	}
	if dead := c.Dead("mails"); dead[3] != "no such user" || dead[4] != "always" {
		t.Errorf("dead are %v", dead)
	}
	want := map[string]int{"0": 1, "1": 3, "2": 2, "3": 1, "4": 5, "5": 2, "6": 1}
	for v, n := range want {
		if seen.seen[v] != n {
			t.Errorf("message %s was delivered %d times, want %d", v, seen.seen[v], n)
		}
	}
}

// The job at which a loop exits is redelivered to the next loop.
func TestQueueMessages(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 5)
	q := queueConsumer(t, client)
	var got []string
	for m, err := range q.Messages(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%s.%d", m.Value, m.Attempt))
		if string(m.Value) == "1" && m.Attempt == 1 {
			m.Nack(0, "again")
		}
		if len(got) == 4 {
			break
		}
		m.Ack() // no effect after the nack
	}
	for m, err := range q.Messages(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if got = append(got, fmt.Sprintf("%s.%d", m.Value, m.Attempt)); len(got) == 5 {
			m.Ack()
			break
		}
	}
	if err := q.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	if want := []string{"0.1", "1.1", "1.2", "2.1", "2.2"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if n := c.Settled(proto.SettlementAck); n != 3 {
		t.Errorf("%d are acknowledged, want 3", n)
	}
	if _, err := q.Poll(within(t)); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed consumer says %v", err)
	}
}

// By hand: what Wait tells, and that a message has one outcome.
func TestQueuePoll(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 2)
	q := queueConsumer(t, client)
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Extend(0).Wait(within(t)); err != nil {
		t.Error(err)
	}
	if err := m.Ack().Wait(within(t)); err != nil {
		t.Error(err)
	}
	if err := m.Ack().Wait(within(t)); err != nil {
		t.Errorf("acknowledged again: %v", err)
	}
	if err := m.Nack(0, "").Wait(within(t)); !errors.Is(err, ErrSettled) {
		t.Errorf("given back after it was acknowledged: %v", err)
	}
	if m, err = q.Poll(within(t)); err != nil || string(m.Value) != "1" {
		t.Fatalf("%v, %v", m, err)
	}
	if err := m.Release().Wait(within(t)); err != nil {
		t.Error(err)
	}
	if m, err = q.Poll(within(t)); err != nil || m.Attempt != 1 {
		t.Errorf("after a release: %+v, %v", m, err)
	}
}

// Nobody is given more than is asked for: what waits behind a slow message goes to others.
func TestQueueHoldsNoMoreThanItsCredit(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 2, 20)
	slow := queueConsumer(t, client)
	m, err := slow.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if n := c.Leased("mails"); n != 1 {
		t.Errorf("%d are leased to one that works on one", n)
	}
	other := queueConsumer(t, client)
	for range 19 {
		m, err := other.Poll(within(t))
		if err != nil {
			t.Fatal(err)
		}
		m.Ack()
	}
	m.Ack()
	until(t, "everything is settled", func() bool { return c.Unsettled("mails") == 0 })
}

// A lease is kept up while its message is worked on, and what waits here for long is given back.
func TestQueueExtendsLeases(t *testing.T) {
	c := fake(t, 1)
	c.LeaseGrace = time.Hour // TestQueueExtendsHalfwayThroughTheLease checks the timing
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 2)
	q := queueConsumer(t, client, QueueAckTimeout(time.Second), QueuePrefetch(2))
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the lease is extended a few times", func() bool {
		return c.Settled(proto.SettlementExtend) >= 5
	})
	until(t, "the message behind it is given back", func() bool {
		return c.Settled(proto.SettlementRelease) >= 1
	})
	if err := m.Ack().Wait(within(t)); err != nil {
		t.Errorf("the lease was lost: %v", err)
	}
	if m, err = q.Poll(within(t)); err != nil || m.Attempt != 1 {
		t.Fatalf("attempt %d of what had waited: %v", m.Attempt, err)
	}
}

func TestQueueExtendsHalfwayThroughTheLease(t *testing.T) {
	const timeout = 10 * time.Minute
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	q := queueConsumer(t, client, QueueAckTimeout(timeout))
	polled(t, q, 1)
	now := time.Now()
	for n := 1; n <= 3; n++ {
		now = now.Add(timeout / 2)
		q.extendAll(now)
		until(t, "the lease is extended", func() bool { return c.Settled(proto.SettlementExtend) == n })
	}
}

// Topics can have different ack timeouts. Every kind of renewal lasts as long as the job's own
// lease, even if the consumer has seen a shorter one.
func TestQueueRenewalKeepsTheJobsAckTimeout(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	q := queueConsumer(t, client, QueueAckTimeout(time.Hour))
	m := polled(t, q, 1)[0]
	locked := func(f func()) {
		q.mu.Lock()
		defer q.mu.Unlock()
		f()
	}
	locked(func() { q.leaseLasts(10 * time.Minute) })
	for name, renew := range map[string]func(){
		"Extend(0)":         func() { m.Extend(0) },
		"automatic":         func() { q.extendAll(time.Now().Add(31 * time.Minute)) },
		"after a reconnect": func() { locked(func() { m.lease.resumed(m, nil) }) },
	} {
		begun := time.Now()
		locked(func() { m.until = begun })
		renew()
		locked(func() {
			if lasts := m.until.Sub(begun); lasts < time.Hour {
				t.Errorf("%s: the lease lasts for %v, want 1h", name, lasts)
			}
		})
	}
}

// An extension that has not left yet is not sent any more once its message has an outcome.
func TestQueueOutcomeCancelsAPendingExtension(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 2)
	q := queueConsumer(t, client, QueuePrefetch(2))
	var messages []*QueueMessage
	for range 2 {
		m, err := q.Poll(within(t))
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, m)
	}
	held := make(chan struct{})
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		if _, ok := request.(*proto.SettleRequest); ok {
			<-held
		}
		return fakebroker.Fault{}
	})
	sent, waits := messages[0].Extend(0), messages[1].Extend(0)
	ack := messages[1].Ack()
	if err := waits.Wait(within(t)); err != nil { // while nothing is answered
		t.Error(err)
	}
	close(held)
	for _, s := range []*QueueOutcome{sent, ack} {
		if err := s.Wait(within(t)); err != nil {
			t.Error(err)
		}
	}
	if n := c.Settled(proto.SettlementExtend); n != 1 {
		t.Errorf("%d extensions have come, want 1", n)
	}
}

// Who loses a lease is told, in each way that there is; the message goes to somebody else.
func TestQueueLeaseLost(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	reported := make(chan error, 10)
	q := queueConsumer(t, client, QueueOnError(func(m *QueueMessage, err error) {
		reported <- fmt.Errorf("%s: %w", m.Value, err)
	}))
	var first *QueueMessage
	began := make(chan struct{})
	ended := make(chan error, 1)
	var all sync.WaitGroup
	all.Go(func() {
		q.Handle(within(t), func(ctx context.Context, m *QueueMessage) error {
			if m.Attempt > 1 {
				return nil
			}
			first = m
			close(began)
			select {
			case <-ctx.Done():
			case <-time.After(testTime / 2):
			}
			ended <- context.Cause(ctx)
			return nil
		})
	})
	<-began
	c.Node(1).DropAll()
	if err := <-ended; !errors.Is(err, ErrLeaseLost) {
		t.Errorf("the handler's context ended with %v", err)
	}
	if err := <-reported; !errors.Is(err, ErrLeaseLost) || !strings.HasPrefix(err.Error(), "0: ") {
		t.Errorf("QueueOnError got %v", err)
	}
	until(t, "it is delivered again", func() bool { return c.Settled(proto.SettlementAck) == 1 })
	if err := first.Lost(); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("the message says %v", err)
	}
	if err := first.Ack().Wait(within(t)); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("its acknowledgement says %v", err)
	}
	q.Close(within(t))
	all.Wait()
}

// At most once: a message is acknowledged before anybody sees it.
func TestQueueAtMostOnce(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 10)
	q := queueConsumer(t, client, QueueAtMostOnce(), QueuePrefetch(3))
	for i := range 10 {
		m, err := q.Poll(within(t))
		if err != nil {
			t.Fatal(err)
		}
		if n := c.Settled(proto.SettlementAck); n <= i || n > i+3 {
			t.Errorf("message %d is handed out with %d acknowledged", i, n)
		}
		m.Nack(0, "") // is too late
	}
	if n := c.Settled(proto.SettlementNack); n != 0 {
		t.Errorf("%d came again", n)
	}
}

// At most once, and none is lost by a Close: what nobody was handed is not acknowledged, and goes
// to others.
func TestQueueAtMostOnceReleasesUndeliveredJobs(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 10)
	q := queueConsumer(t, client, QueueAtMostOnce(), QueuePrefetch(8))
	if _, err := q.Poll(within(t)); err != nil {
		t.Fatal(err)
	}
	if err := q.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	other := queueConsumer(t, client)
	for range 9 {
		m, err := other.Poll(within(t))
		if err != nil {
			t.Fatal(err)
		}
		m.Ack()
	}
}

// The loop ends behind the message at hand when its context ends, without an error; that message is
// done.
func TestQueueLoopEndsWithItsContext(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 5)
	q := queueConsumer(t, client, QueuePrefetch(5))
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	seen := 0
	for m, err := range q.Messages(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		m.Ack()
		seen++
		stop()
	}
	if err := q.Close(ctx); err != nil { // most programs close with the context that has ended them
		t.Error(err)
	}
	if n := c.Settled(proto.SettlementAck); seen != 1 || n != 1 {
		t.Errorf("%d messages were handed out, %d are acknowledged; want 1", seen, n)
	}
}

// PollBatch gives what is there, and has as many leased as are asked for.
func TestQueuePollBatch(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 20)
	q := queueConsumer(t, client)
	held := 0
	for held < 10 {
		messages, err := q.PollBatch(within(t), 10)
		if err != nil {
			t.Fatal(err)
		}
		held += len(messages)
	}
	if _, err := q.PollBatch(within(t), 0); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("a batch of none: %v", err)
	}
}

// A member that was removed joins anew, and what it had begun still counts.
func TestQueueMemberRemoved(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 3)
	q := queueConsumer(t, client)
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	id := q.MemberID()
	c.RemoveMember("mails", id)
	until(t, "it has joined anew", func() bool { return q.MemberID() != id })
	if err := m.Ack().Wait(within(t)); err != nil {
		t.Errorf("what was begun before: %v", err)
	}
	for range 2 {
		m, err := q.Poll(within(t))
		if err != nil || m.Attempt != 1 {
			t.Fatalf("attempt %d: %v", m.Attempt, err)
		}
		m.Ack()
	}
	until(t, "everything is settled once", func() bool {
		return c.Settled(proto.SettlementAck) == 3
	})
}

// Another process under the same instance ends this one.
func TestQueueWorkerIsFencedByADuplicateInstance(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	old := queueConsumer(t, client, QueueInstance("host-1"))
	until(t, "it has joined", func() bool { return old.MemberID() != "" })
	queueConsumer(t, client, QueueInstance("host-1"))
	for {
		m, err := old.Poll(within(t))
		if errors.Is(err, ErrStaleEpoch) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		m.Release()
	}
}

// Where a group begins that has not begun.
func TestQueueStart(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 5)
	for _, x := range []struct {
		name   string
		option QueueOption
		want   string
	}{{"earliest", QueueStart(StartEarliest()), "0"}, {"offset", QueueStart(StartOffset(3)), "3"},
		{"time", QueueStart(StartTime(time.Unix(1, 0))), "0"}} {
		q, err := client.NewQueueConsumer(x.name, QueueTopics("jobs"), x.option)
		if err != nil {
			t.Fatal(err)
		}
		if m, err := q.Poll(within(t)); err != nil || string(m.Value) != x.want {
			t.Errorf("%s: begins with %v, %v", x.name, m, err)
		}
		q.Close(within(t))
	}
	q, err := client.NewQueueConsumer("none", QueueTopics("jobs"), QueueStartNone())
	if err != nil {
		t.Fatal(err)
	}
	var about *PartitionError
	if _, err := q.Poll(within(t)); !errors.As(err, &about) || !errors.Is(err, ErrNoOffset) ||
		!about.Stopped {
		t.Errorf("none: %v", err)
	}
	if err := q.Handle(within(t), func(context.Context, *QueueMessage) error { return nil }); !errors.Is(err, ErrNoOffset) {
		t.Errorf("Handle returned %v, want the worker to end with ErrNoOffset", err)
	}
	q.Close(within(t))
	q, err = client.NewQueueConsumer("latest", QueueTopics("jobs"), QueueStart(StartLatest()))
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close(within(t))
	until(t, "it has begun", func() bool {
		return c.Requests(proto.CommandLease) > 0 && q.leases() == 1
	})
	p := producer(t, client)
	p.Send(within(t), &Message{Topic: "jobs", Value: []byte("new")})
	p.Close(within(t))
	if m, err := q.Poll(within(t)); err != nil || string(m.Value) != "new" {
		t.Errorf("latest: begins with %v, %v", m, err)
	}
}

// leases is how many partitions are leased from.
func (q *QueueConsumer) leases() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.parts {
		if p.subscription != nil && !p.subscription.asking {
			n++
		}
	}
	return n
}

// Close gives back what nobody has begun: for others it is the first delivery.
func TestQueueCloseReleases(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 8)
	q := queueConsumer(t, client, QueuePrefetch(8))
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	m.Ack()
	until(t, "all have come", func() bool {
		// what is under way when it closes may count as delivered
		q.mu.Lock()
		defer q.mu.Unlock()
		for l := range q.all {
			if l.asking || l.credit() > 0 {
				return false
			}
		}
		return len(q.ready) == 7
	})
	if err := q.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	next := queueConsumer(t, client)
	for i := 1; i < 8; i++ {
		m, err := next.Poll(within(t))
		if err != nil || m.Attempt != 1 || string(m.Value) != fmt.Sprint(i) {
			t.Fatalf("%d: message %s, attempt %d: %v", i, m.Value, m.Attempt, err)
		}
		m.Ack()
	}
}

// A job that is leased just before the broker learns of Close keeps its attempt.
func TestQueueCloseReleasesJobsInTransit(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	q := queueConsumer(t, client, QueuePrefetch(8))
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Ack().Wait(within(t)); err != nil {
		t.Fatal(err)
	}
	p := producer(t, client)
	removing, leased := make(chan struct{}), make(chan struct{})
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		if r, ok := request.(*proto.LeaseRequest); ok && len(r.Remove) > 0 {
			close(removing)
			<-leased
		}
		return fakebroker.Fault{}
	})
	closed := make(chan error, 1)
	go func() { closed <- q.Close(within(t)) }()
	<-removing
	c.SetFault(nil)
	if _, err := p.Send(within(t), &Message{Topic: "jobs", Value: []byte("late")}); err != nil {
		t.Error(err)
	}
	until(t, "the job is being released, or the subscription is gone", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		for l := range q.all {
			for _, s := range l.settlers {
				return len(s.sent) > 0
			}
		}
		return true
	})
	close(leased)
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
	m, err = queueConsumer(t, client).Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if m.Attempt != 1 {
		t.Errorf("the job arrived as attempt %d, want 1", m.Attempt)
	}
	m.Ack()
}

// Connections that end and leaders that move cost deliveries, and no message.
func TestQueueFaults(t *testing.T) {
	c := fake(t, 2)
	c.DeliveriesMax = 1000
	client := connect(t, c)
	queued(t, c, client, "jobs", 2, 400)
	var seen counts
	q := queueConsumer(t, client, QueueConcurrency(8), QueuePrefetch(32))
	var all sync.WaitGroup
	all.Go(func() {
		q.Handle(within(t), func(_ context.Context, m *QueueMessage) error {
			seen.add(m)
			return nil
		})
	})
	for i := range 6 {
		n := (i + 1) * 50
		until(t, "messages come", func() bool { return c.Settled(proto.SettlementAck) >= n })
		if i%2 == 0 {
			c.Node(uint32(i%2 + 1)).DropAll()
		} else {
			c.MoveLeader("jobs", 0, uint32(i/2%2+1))
		}
	}
	until(t, "everything is settled", func() bool {
		messages, _ := seen.total()
		return messages == 400 && c.Unsettled("mails") == 0
	})
	q.Close(within(t))
	all.Wait()
}

// What compaction has taken out is acknowledged, and what is damaged goes back with the reason.
func TestQueueUnpack(t *testing.T) {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	for i := range 3 {
		if err := b.Append(&proto.Record{Timestamp: 1_700_000_000_000,
			Value: []byte{byte(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	proto.Batch(batch).SetBaseOffset(10)
	push := func(bytes []byte, leases ...proto.LeasedRange) (string, string) {
		messages, others, _ := unpack(&proto.LeasedPush{Leases: leases, Batches: bytes}, "jobs", nil)
		var m, o []string
		for _, x := range messages {
			m = append(m, fmt.Sprintf("%d.%d", x.Offset, x.Attempt))
		}
		for _, x := range others {
			o = append(o, fmt.Sprintf("%v %d-%d.%d", x.outcome, x.base, x.next, x.attempt))
		}
		return strings.Join(m, " "), strings.Join(o, " ")
	}
	for _, x := range []struct {
		leases   []proto.LeasedRange
		messages string
		others   string
	}{
		{[]proto.LeasedRange{{BaseOffset: 10, NextOffset: 13, Attempt: 1}}, "10.1 11.1 12.1", ""},
		{[]proto.LeasedRange{{BaseOffset: 11, NextOffset: 12, Attempt: 2}}, "11.2", ""},
		{[]proto.LeasedRange{{BaseOffset: 10, NextOffset: 11, Attempt: 2},
			{BaseOffset: 12, NextOffset: 13, Attempt: 1}}, "10.2 12.1", ""},
		{[]proto.LeasedRange{{BaseOffset: 8, NextOffset: 11, Attempt: 1}}, "10.1", "ack 8-10.1"},
		{[]proto.LeasedRange{{BaseOffset: 5, NextOffset: 7, Attempt: 3},
			{BaseOffset: 12, NextOffset: 15, Attempt: 1}}, "12.1", "ack 5-7.3 ack 13-15.1"},
		{[]proto.LeasedRange{{BaseOffset: 20, NextOffset: 21, Attempt: 1}}, "", "ack 20-21.1"},
	} {
		if m, o := push(batch, x.leases...); m != x.messages || o != x.others {
			t.Errorf("%v: messages %q and outcomes %q, want %q and %q", x.leases, m, o, x.messages,
				x.others)
		}
	}
	corrupt := slices.Clone(batch)
	corrupt[len(corrupt)-2] ^= 1
	if m, o := push(corrupt, proto.LeasedRange{BaseOffset: 10, NextOffset: 13,
		Attempt: 1}); m != "" || o != "nack 10-13.1" {
		t.Errorf("damaged: messages %q and outcomes %q", m, o)
	}
}

func TestQueueOptionsAreChecked(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	_, err := client.NewQueueConsumer("", QueueConcurrency(0), QueuePrefetch(-1),
		QueueAckTimeout(time.Millisecond), QueueHandleTimeout(0), QueueSessionTimeout(1),
		QueueStart(StartOffset(-1)))
	if err == nil {
		t.Fatal("all of it is wrong")
	}
	for _, want := range []string{"group", "QueueTopics or QueuePattern", "QueueConcurrency is 0",
		"QueuePrefetch is -1", "QueueAckTimeout is 1ms", "QueueHandleTimeout is 0s",
		"QueueSessionTimeout is 1ns", "start offset -1"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not name %q: %v", want, err)
		}
	}
}
