package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// queueVariable makes a process of this test program a member of a queue group: it holds the
// broker's address.
const queueVariable = "QUEUE_MEMBER_OF"

// queueMemberMain is such a process: it says what it works on, and dies of the message "poison".
func queueMemberMain(address string) int {
	ctx := context.Background()
	client, err := pulsemq.Connect(ctx, address)
	if err != nil {
		fmt.Println("connect:", err)
		return 1
	}
	q, err := client.NewQueueConsumer("q", pulsemq.QueueTopics("t"),
		pulsemq.QueueSessionTimeout(3*time.Second))
	if err != nil {
		fmt.Println("join:", err)
		return 1
	}
	for m, err := range q.Messages(ctx) {
		if err != nil {
			fmt.Println("poll:", err)
			return 1
		}
		fmt.Printf("%s %d\n", m.Value, m.Attempt)
		if string(m.Value) == "poison" {
			os.Exit(3)
		}
		if err := m.Ack().Wait(ctx); err != nil {
			fmt.Println("ack:", err)
			return 1
		}
		if string(m.Value) == "last" {
			if err := q.Close(ctx); err != nil {
				fmt.Println("close:", err)
				return 1
			}
			return 0
		}
	}
	return 1
}

func queueTopic(t *testing.T, client *pulsemq.Client, partitions int, settings map[string]string) {
	t.Helper()
	if _, err := client.Admin().CreateTopic(within(t),
		pulsemq.TopicSpec{Name: "t", Partitions: uint32(partitions),
			Config: settings}); err != nil {
		t.Fatal(err)
	}
}

// queueRun is what the members of a queue group do together.
type queueRun struct {
	t     *testing.T
	mu    sync.Mutex
	seen  map[string]int  // deliveries
	acked map[string]bool // the broker has said so
}

// deliver notes a delivery: one of a message that is known to be acknowledged must never come.
func (r *queueRun) deliver(m *pulsemq.QueueMessage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen[string(m.Value)]++
	if r.acked[string(m.Value)] {
		r.t.Errorf("message %s is delivered (attempt %d) after it was acknowledged", m.Value,
			m.Attempt)
	}
}

func (r *queueRun) ack(ctx context.Context, m *pulsemq.QueueMessage) {
	err := m.Ack().Wait(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.acked[string(m.Value)] = true
	}
}

func (r *queueRun) done() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.acked)
}

// consume runs a member until stop is called.
func (r *queueRun) consume(client *pulsemq.Client,
	handle func(context.Context, *pulsemq.QueueMessage) error,
	options ...pulsemq.QueueOption) (stop func()) {
	r.t.Helper()
	q, err := client.NewQueueConsumer("q",
		append([]pulsemq.QueueOption{pulsemq.QueueTopics("t"),
			pulsemq.QueueSessionTimeout(5 * time.Second)}, options...)...)
	if err != nil {
		r.t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		if err := q.Handle(context.Background(), handle); err != nil {
			r.t.Error(err)
		}
	})
	return func() {
		if err := q.Close(within(r.t)); err != nil {
			r.t.Error(err)
		}
		running.Wait()
	}
}

// settled waits until the group owes nothing.
func settled(t *testing.T, client *pulsemq.Client) {
	t.Helper()
	processtest.Eventually(t, func() bool {
		partitions, err := client.Admin().DescribeQueue(within(t), "q")
		if processtest.Must(t, err); len(partitions) == 0 {
			return false
		}
		for _, p := range partitions {
			if p.LowOffset != p.HighWatermark || p.Window != 0 {
				return false
			}
		}
		return true
	})
}

// Members come and go, handlers fail: each message is acknowledged once, and those that failed come
// again.
func TestRealBrokerQueue(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t, "broker.shards=4", "broker.reactors=2")
	client := connect(t, b)
	queueTopic(t, client, 4, nil)
	const messages = 1_200
	produceMany(t, client, 0, messages, 4)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	failing := func(m *pulsemq.QueueMessage) bool { return m.Offset%10 == 3 }
	handle := func(ctx context.Context, m *pulsemq.QueueMessage) error {
		r.deliver(m)
		if failing(m) && m.Attempt < 3 {
			return fmt.Errorf("attempt %d fails", m.Attempt)
		}
		if failing(m) && m.Attempt != 3 {
			t.Errorf("offset %d is acknowledged at attempt %d, want 3", m.Offset, m.Attempt)
		}
		r.ack(ctx, m)
		return nil
	}
	first := r.consume(client, handle, pulsemq.QueueConcurrency(8))
	second := r.consume(client, handle, pulsemq.QueueConcurrency(4), pulsemq.QueuePrefetch(16))
	processtest.Eventually(t, func() bool { return r.done() > messages/4 })
	first()
	third := r.consume(client, handle, pulsemq.QueueConcurrency(8))
	processtest.Eventually(t, func() bool { return r.done() == messages })
	second()
	third()
	settled(t, client)
	for v, n := range r.seen {
		if n != 1 && n != 3 {
			t.Errorf("message %s was delivered %d times", v, n)
		}
	}
	offsets, err := client.Admin().GroupOffsets(within(t), "q")
	if err != nil || len(offsets) != 4 {
		t.Fatalf("%v, %v", offsets, err)
	}
	for _, o := range offsets {
		if o.Lag() != 0 {
			t.Errorf("partition %d has a lag of %d", o.Partition, o.Lag())
		}
	}
}

// One credit at a time goes round among all shards that have messages.
func TestRealBrokerQueueOneAtATime(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t, "broker.shards=4", "broker.reactors=1")
	client := connect(t, b)
	queueTopic(t, client, 4, nil)
	const messages = 40
	produceMany(t, client, 0, messages, 4)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	stop := r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		r.deliver(m)
		r.ack(ctx, m)
		return nil
	}, pulsemq.QueueConcurrency(1), pulsemq.QueuePrefetch(1))
	processtest.Eventually(t, func() bool { return r.done() == messages })
	stop()
}

// A backlog on one shard does not keep a member with little credit from the others.
func TestRealBrokerQueueShardsTakeTurns(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t, "broker.shards=4", "broker.reactors=1")
	client := connect(t, b)
	const partitions, each = 8, 500
	queueTopic(t, client, partitions, nil)
	produceMany(t, client, 0, partitions*each, partitions)
	var had [partitions]atomic.Int64
	var served atomic.Int64 // partitions
	r := &queueRun{t: t}
	defer r.consume(client, func(_ context.Context, m *pulsemq.QueueMessage) error {
		switch n := had[m.Partition].Add(1); {
		case n == 5:
			served.Add(1)
		case n == each && served.Swap(partitions) < partitions:
			t.Errorf("partition %d is emptied while others wait", m.Partition)
		}
		return nil
	}, pulsemq.QueueConcurrency(1), pulsemq.QueuePrefetch(1))()
	processtest.Eventually(t, func() bool { return served.Load() >= partitions })
}

// The broker is killed again and again: what it has acknowledged to be settled never comes again,
// and everything else does.
func TestRealBrokerQueueKilled(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t, "broker.shards=3", "broker.reactors=2")
	client := connect(t, b)
	// A job whose delivery is lost in a crash comes again when its lease expires.
	queueTopic(t, client, 3, map[string]string{"queue.max.deliveries": "unlimited", "queue.ack.timeout.ms": "5s"})
	const messages = 1_500
	produceMany(t, client, 0, messages, 3)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	handle := func(ctx context.Context, m *pulsemq.QueueMessage) error {
		r.deliver(m)
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		r.ack(ctx, m)
		return nil
	}
	stops := []func(){r.consume(client, handle, pulsemq.QueueConcurrency(8)),
		r.consume(client, handle, pulsemq.QueueConcurrency(8), pulsemq.QueuePrefetch(64))}
	for i := range 4 {
		processtest.Eventually(t, func() bool { return r.done() > (i+1)*messages/6 })
		b.Crash()
		b.Start()
	}
	settled(t, client)
	for _, stop := range stops {
		stop()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.seen) != messages {
		t.Errorf("%d of %d messages were delivered", len(r.seen), messages)
	}
}

// A message that kills its process is dead after its deliveries; its neighbours are delivered once
// each, as the first time.
func TestRealBrokerQueuePoison(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	queueTopic(t, client, 1, map[string]string{"queue.max.deliveries": "3"})
	p, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []string{"a", "b", "poison", "c", "d", "last"} {
		if _, err := p.Send(within(t), &pulsemq.Message{Topic: "t", Value: []byte(v)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	dead := func() pulsemq.QueuePartition {
		partitions, err := client.Admin().DescribeQueue(within(t), "q")
		if err != nil || len(partitions) != 1 {
			t.Fatalf("%v, %v", partitions, err)
		}
		return partitions[0]
	}
	said := ""
	for range 4 {
		member := exec.CommandContext(within(t), os.Args[0])
		member.Env = append(os.Environ(), queueVariable+"="+b.Clients)
		out, err := member.Output()
		said += string(out)
		var exit *exec.ExitError
		if err == nil {
			break
		}
		if !errors.As(err, &exit) || exit.ExitCode() != 3 {
			t.Fatalf("the member ended with %v and said %s", err, out)
		}
		// Until the broker has taken the job back, the next member would get a later one first.
		processtest.Eventually(t, func() bool {
			d := dead()
			return d.Leased == 0 && d.Delayed == 0
		})
	}
	if want := "a 1\nb 1\npoison 1\npoison 2\npoison 3\nc 1\nd 1\nlast 1\n"; said != want {
		t.Errorf("the members said\n%swant\n%s", said, want)
	}
	// the broker waits for its last member for a moment
	processtest.Eventually(t, func() bool { return dead().Dead == 1 })
	if d := dead(); d.Dead != 1 || d.LowOffset != 2 || len(d.Blockers) != 1 ||
		d.Blockers[0].Offset != 2 || d.Blockers[0].State != pulsemq.QueueDead ||
		d.Blockers[0].Attempt != 3 {
		t.Errorf("the group stands at %+v", d)
	}
	if n, err := client.Admin().DiscardDead(within(t), "q", "t", 0, 0, 6); n != 1 || err != nil {
		t.Errorf("discarded %d, %v", n, err)
	}
	if d := dead(); d.Dead != 0 || d.LowOffset != 6 || d.Window != 0 {
		t.Errorf("after that it stands at %+v", d)
	}
}

// A message that takes longer than it may goes to somebody else, and whoever was slow is told when
// it settles.
func TestRealBrokerQueueLeaseExpires(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	// On a slow machine, the short lease can expire any number of times.
	queueTopic(t, client, 1, map[string]string{"queue.max.deliveries": "unlimited"})
	produceMany(t, client, 0, 1, 1)
	reported := make(chan error, 1)
	var started atomic.Bool
	began, release, late := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	slow := r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		if started.Swap(true) {
			return errors.New("the other one shall have it")
		}
		close(began)
		<-release
		<-ctx.Done() // it ends with the lease
		late <- m.Ack().Wait(within(t))
		return nil
	}, pulsemq.QueueAckTimeout(200*time.Millisecond), pulsemq.QueueHandleTimeout(time.Second),
		pulsemq.QueueOnError(func(_ *pulsemq.QueueMessage, err error) { reported <- err }))
	select {
	case <-began:
	case <-within(t).Done():
		t.Fatal("the slow worker did not get the job")
	}
	quick := r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		if m.Attempt < 2 {
			t.Errorf("attempt %d goes to another member", m.Attempt)
		}
		r.ack(ctx, m)
		return nil
	})
	processtest.Eventually(t, func() bool { return r.done() == 1 })
	close(release)
	if err := <-late; !errors.Is(err, pulsemq.ErrLeaseLost) {
		t.Errorf("who is late hears %v", err)
	}
	if err := <-reported; !errors.Is(err, pulsemq.ErrLeaseLost) {
		t.Errorf("QueueOnError hears %v", err)
	}
	slow()
	quick()
	settled(t, client)
}

// A group is set back while its member works: the member joins anew, and everything comes once
// more, as the first time.
func TestRealBrokerQueueSeek(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	queueTopic(t, client, 2, nil)
	const messages = 200
	produceMany(t, client, 0, messages, 2)
	var mu sync.Mutex
	seen, deliveries := map[string]int{}, 0
	r := &queueRun{t: t}
	stop := r.consume(client, func(_ context.Context, m *pulsemq.QueueMessage) error {
		mu.Lock()
		defer mu.Unlock()
		if seen[string(m.Value)]++; m.Attempt != 1 {
			t.Errorf("message %s is attempt %d", m.Value, m.Attempt)
		}
		deliveries++
		return nil
	}, pulsemq.QueueConcurrency(4))
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return deliveries
	}
	processtest.Eventually(t, func() bool { return count() == messages })
	settled(t, client)
	if err := client.Admin().SeekGroup(within(t), "q", "t", map[uint32]int64{0: 0, 1: 50},
		true); err != nil {
		t.Fatal(err)
	}
	processtest.Eventually(t, func() bool { return count() == messages+messages/2+50 })
	settled(t, client)
	stop()
	for v, n := range seen {
		if n > 2 {
			t.Errorf("message %s came %d times", v, n)
		}
	}
}

// A static member that comes back within its session time-out takes its place, and the process that
// had it is told.
func TestRealBrokerQueueInstance(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	queueTopic(t, client, 2, nil)
	options := []pulsemq.QueueOption{pulsemq.QueueTopics("t"), pulsemq.QueueInstance("host-1"),
		pulsemq.QueueSessionTimeout(10 * time.Second)}
	members := func() []pulsemq.GroupMember {
		d, err := client.Admin().DescribeGroup(within(t), "q")
		if err != nil {
			return nil
		}
		return d.Members
	}
	first, err := client.NewQueueConsumer("q", options...)
	if err != nil {
		t.Fatal(err)
	}
	processtest.Eventually(t, func() bool { return len(members()) == 1 })
	if err := first.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	if m := members(); len(m) != 1 || m[0].Instance != "host-1" {
		t.Fatalf("a static member that has closed leaves %+v", m)
	}
	second, err := client.NewQueueConsumer("q", options...)
	if err != nil {
		t.Fatal(err)
	}
	processtest.Eventually(t, func() bool {
		return len(members()) == 1 && members()[0].ID == second.MemberID()
	})
	third, err := client.NewQueueConsumer("q", options...)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := second.Poll(within(t)); !errors.Is(err, pulsemq.ErrStaleEpoch) {
		t.Errorf("whose place was taken hears %v", err)
	}
	produceMany(t, client, 0, 1, 1)
	if m, err := third.Poll(within(t)); err != nil {
		t.Error(err)
	} else if err := m.Ack().Wait(within(t)); err != nil {
		t.Error(err)
	}
	for _, q := range []*pulsemq.QueueConsumer{second, third} {
		if err := q.Close(within(t)); err != nil {
			t.Error(err)
		}
	}
}

// Connections are cut while a job runs: it goes on as the delivery that it was, and its
// acknowledgement counts.
func TestRealBrokerQueueJobSurvivesAReconnect(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	queueTopic(t, connect(t, b), 1, map[string]string{"queue.max.deliveries": "1"})
	produceMany(t, connect(t, b), 0, 1, 1)
	var mu sync.Mutex
	var conns []net.Conn
	client, err := pulsemq.Connect(within(t), b.Clients,
		pulsemq.ClientReconnect(5*time.Millisecond, 100*time.Millisecond),
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			nc, err := (&net.Dialer{}).DialContext(ctx, network, address)
			mu.Lock()
			defer mu.Unlock()
			conns = append(conns, nc)
			return nc, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	stop := r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		r.deliver(m)
		for range 3 {
			mu.Lock()
			cut := conns
			conns = nil
			mu.Unlock()
			for _, nc := range cut {
				nc.Close()
			}
			processtest.Eventually(t, func() bool {
				p, err := client.Admin().DescribeQueue(within(t), "q")
				processtest.Must(t, err)
				return len(p) == 1 && p[0].Leased == 1
			})
		}
		r.ack(ctx, m)
		return nil
	})
	processtest.Eventually(t, func() bool { return r.done() == 1 })
	settled(t, client)
	stop()
	if r.seen["0"] != 1 {
		t.Errorf("the job ran %d times", r.seen["0"])
	}
}

// TestRealBrokerQueueEndsWithItsContext closes consumers with a context that has ended, with their
// client, and from the function that works on a message: each has left its group then, although its
// session is long.
func TestRealBrokerQueueEndsWithItsContext(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	admin := connect(t, b)
	queueTopic(t, admin, 1, nil)
	produceMany(t, admin, 0, 30, 1)
	for name, end := range map[string]func(*pulsemq.Client, *pulsemq.QueueConsumer) error{
		"context": func(_ *pulsemq.Client, q *pulsemq.QueueConsumer) error {
			return q.Close(ended())
		},
		"client": func(c *pulsemq.Client, _ *pulsemq.QueueConsumer) error { return c.Close() },
		"handler": func(_ *pulsemq.Client, q *pulsemq.QueueConsumer) error {
			closed := make(chan error, 1)
			if err := q.Handle(within(t), func(context.Context, *pulsemq.QueueMessage) error {
				closed <- q.Close(context.Background())
				return nil
			}); err != nil {
				return err
			}
			return <-closed
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := connect(t, b)
			q, err := client.NewQueueConsumer(name, pulsemq.QueueTopics("t"),
				pulsemq.QueueSessionTimeout(10*time.Minute))
			if err != nil {
				t.Fatal(err)
			}
			m, err := q.Poll(within(t))
			if err != nil {
				t.Fatal(err)
			}
			m.Ack()
			if err := end(client, q); err != nil {
				t.Error(err)
			}
			if d, err := admin.Admin().DescribeGroup(within(t), name); err != nil ||
				len(d.Members) != 0 {
				t.Errorf("the group has the members %+v, %v", d.Members, err)
			}
			if p, err := admin.Admin().DescribeQueue(within(t), name); err != nil || len(p) != 1 ||
				p[0].LowOffset != 1 {
				t.Errorf("the group stands at %+v, %v, want 1 acknowledged", p, err)
			}
		})
	}
}

// TestRealBrokerQueueLaterPartition has a group begin at the latest record: what comes to a
// partition that is added while it reads is read, too. Before, its topic does not exist, of which
// the program's author is warned.
func TestRealBrokerQueueLaterPartition(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	admin := connect(t, b)
	var log lines
	client, err := pulsemq.Connect(within(t), b.Clients,
		pulsemq.ClientLogger(slog.New(slog.NewTextHandler(&log, nil))))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	absent, err := client.NewQueueConsumer("absent", pulsemq.QueueTopics("ordres"))
	if err != nil {
		t.Fatal(err)
	}
	processtest.Eventually(t, func() bool { return strings.Contains(log.String(), "topic=ordres") })
	if err := absent.Close(within(t)); err != nil {
		t.Error(err)
	}
	queueTopic(t, admin, 1, nil)
	produceMany(t, admin, 0, 1, 1)
	q, err := client.NewQueueConsumer("g", pulsemq.QueueTopics("t"),
		pulsemq.QueueStart(pulsemq.StartLatest()))
	if err != nil {
		t.Fatal(err)
	}
	processtest.Eventually(t, func() bool {
		p, err := admin.Admin().DescribeQueue(within(t), "g")
		processtest.Must(t, err)
		return len(p) == 1 && p[0].LowOffset == 1
	})
	if _, err := admin.Admin().AlterTopic(within(t), "t",
		pulsemq.TopicChange{Partitions: 2}); err != nil {
		t.Fatal(err)
	}
	p, err := admin.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Send(within(t), &pulsemq.Message{Topic: "t",
		Partition: pulsemq.PartitionNumber(1), Value: []byte("early")}); err != nil {
		t.Fatal(err)
	}
	m, err := q.Poll(within(t))
	if err != nil || string(m.Value) != "early" {
		t.Fatalf("%+v, %v", m, err)
	}
	m.Ack()
	if err := q.Close(within(t)); err != nil {
		t.Error(err)
	}
}
