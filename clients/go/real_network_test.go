package pulsemq_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// networkRounds is one of each fault; PULSEMQ_NETWORK_ROUNDS is for longer runs, and
// PULSEMQ_NETWORK_SEED for one again.
const networkRounds = 6

// networkPartitions are those of the topic that is read.
const networkPartitions = 4

// networkBacklogMax is the number of waiting jobs at which the producer pauses. Workers wait for
// every ack, so on a slow disk they would fall further and further behind.
const networkBacklogMax = 500

// networkRun is every kind of user behind one bad network, and the ledger of what they did.
type networkRun struct {
	t      *testing.T
	proxy  *proxy.Proxy
	ending chan struct{} // closed when there is enough
	sent   chan struct{} // closed when all that was sent has its result

	acked  atomic.Int64 // messages, to the producer
	queue  *queueRun
	group  *groupRun
	read   map[string]*atomic.Int64 // records that a plain consumer has had, by its mode
	losses atomic.Int32             // of partitions by members of the group
}

func networkNumber(t *testing.T, variable string, value uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return value
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s is %q; want a number", variable, text)
	}
	return n
}

// connect is a client of its own, which gives a silent connection up after 0.6 s.
func (r *networkRun) connect() *pulsemq.Client {
	r.t.Helper()
	client, err := pulsemq.Connect(within(r.t), r.proxy.Address(),
		pulsemq.ClientKeepalive(200*time.Millisecond),
		pulsemq.ClientReconnect(5*time.Millisecond, 100*time.Millisecond))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { client.Close() })
	return client
}

// TestRealBrokerBadNetwork does to every connection what networks do, while messages are sent and
// read in every way. Nothing that was acknowledged is lost, nothing is stored twice, consumers and
// groups see each record once and in order, a settled job never comes again, and no member loses
// its place.
func TestRealBrokerBadNetwork(t *testing.T) {
	t.Parallel()
	seed := networkNumber(t, "PULSEMQ_NETWORK_SEED", 1)
	t.Logf("PULSEMQ_NETWORK_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	b := processtest.Start(t)
	network, err := proxy.Start(func() string { return b.Clients })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	r := &networkRun{t: t, proxy: network, ending: make(chan struct{}), sent: make(chan struct{}),
		read:  map[string]*atomic.Int64{},
		queue: &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}},
		group: &groupRun{t: t, seen: map[string]int{}, moved: make(chan struct{}, 1)}}
	queueTopic(t, connect(t, b), networkPartitions, map[string]string{
		"queue.max.deliveries": "unlimited", "queue.ack.timeout.ms": "3s"})
	var users sync.WaitGroup
	users.Go(r.send)
	for name, mode := range modes {
		r.read[name] = new(atomic.Int64)
		r.follow(&users, mode, r.read[name])
	}
	var members []*pulsemq.GroupConsumer
	var stops []func()
	for range 2 {
		g, stop := r.group.consume(r.connect(), pulsemq.GroupSessionTimeout(20*time.Second),
			pulsemq.GroupOnLost(func([]pulsemq.GroupPartition) {
				r.losses.Add(1)
			}))
		members, stops = append(members, g), append(stops, stop)
		stops = append(stops, r.queue.consume(r.connect(),
			func(ctx context.Context, m *pulsemq.QueueMessage) error {
				r.queue.deliver(m)
				r.queue.ack(ctx, m)
				return nil
			}, pulsemq.QueueConcurrency(8), pulsemq.QueueSessionTimeout(20*time.Second)))
	}
	processtest.Eventually(t, func() bool {
		return len(members[0].Assignment()) == 2 && len(members[1].Assignment()) == 2
	})
	ids := [2]string{members[0].MemberID(), members[1].MemberID()}

	faults := []struct {
		name string
		do   func()
	}{
		{"drop", network.Cut},
		{"reset", network.Reset},
		{"blackhole", network.Blackhole},
		{"stall to the broker", func() { network.Stall(proxy.ToBroker) }},
		{"stall from the broker", func() { network.Stall(proxy.FromBroker) }},
		{"delay", func() { network.Delay(time.Duration(1+random.IntN(30)) * time.Millisecond) }},
	}
	var order []int
	for round := range int(networkNumber(t, "PULSEMQ_NETWORK_ROUNDS", networkRounds)) {
		if len(order) == 0 {
			order = random.Perm(len(faults))
		}
		fault := faults[order[0]]
		order = order[1:]
		begun := time.Now()
		fault.do()
		if !r.everybodyMovesOn() {
			t.Fatalf("round %d, %s: somebody stands still: %s", round, fault.name, r)
		}
		network.Delay(0)
		t.Logf("%s: all went on after %v", fault.name, time.Since(begun).Round(time.Millisecond))
	}
	close(r.ending)
	users.Wait()
	// An acknowledgement whose answer was lost may count all the same: the broker knows what is
	// settled.
	processtest.Eventually(t, func() error {
		return processtest.Want(r.group.distinct() == int(r.acked.Load()) &&
			r.queue.delivered() == int(r.acked.Load()),
			"not all is processed: %s", r)
	})
	settled(t, r.connect())
	if got := [2]string{members[0].MemberID(), members[1].MemberID()}; got != ids ||
		r.losses.Load() > 0 {
		t.Errorf("members were thrown out: %v became %v, and partitions were lost %d times", ids,
			got, r.losses.Load())
	}
	for _, stop := range stops {
		stop()
	}
	for at, n := range r.group.seen {
		if n > 1 {
			t.Errorf("the group has processed %s %d times", at, n)
		}
	}
	t.Log(r)
}

// delivered is how many messages members of the queue group have had.
func (r *queueRun) delivered() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.seen)
}

// String is how far everybody is.
func (r *networkRun) String() string {
	return fmt.Sprintf("%d records are stored; pulled %d, pushed %d; the group had %d, the queue %d",
		r.acked.Load(), r.read["pull"].Load(), r.read["push"].Load(), r.group.distinct(),
		r.queue.delivered())
}

// everybodyMovesOn waits until each has done something that was not begun before.
func (r *networkRun) everybodyMovesOn() bool {
	numbers := func() []int64 {
		return []int64{r.acked.Load(), r.read["pull"].Load(), r.read["push"].Load(),
			int64(r.group.distinct()), int64(r.queue.delivered())}
	}
	before := numbers()
	return nil == process.Poll(context.Background(), processtest.Patience, func() error {
		for i, n := range numbers() {
			if n < before[i]+50 {
				return process.Want(false, "no progress")
			}
		}
		return nil
	})
}

// send sends records and jobs until the end. Each is stored once, in its order: the offset of its
// result is its number.
func (r *networkRun) send() {
	defer close(r.sent)
	p, err := r.connect().NewProducer(pulsemq.ProducerDeliveryTimeout(time.Minute))
	if err != nil {
		r.t.Error(err)
		return
	}
	for sent := 0; ; {
		select {
		case <-r.ending:
			if err := p.Close(within(r.t)); err != nil {
				r.t.Error(err)
			}
			return
		case <-time.After(5 * time.Millisecond):
		}
		if int(r.acked.Load())-r.queue.delivered() > networkBacklogMax {
			continue
		}
		n := sent
		sent++
		for partition := range uint32(networkPartitions) {
			m := &pulsemq.Message{Topic: "t", Partition: pulsemq.PartitionNumber(partition),
				Value: fmt.Appendf(nil, "%d/%d", partition, n)}
			if err := p.SendAsync(context.Background(), m, func(at pulsemq.Result, err error) {
				if err != nil || at.Offset != int64(n) {
					r.t.Errorf("message %s: %+v, %v", m.Value, at, err)
				}
				r.acked.Add(1)
			}); err != nil {
				r.t.Error(err)
				return
			}
		}
	}
}

// follow reads everything that is sent, until the end.
func (r *networkRun) follow(users *sync.WaitGroup, mode pulsemq.ConsumerModeKind,
	had *atomic.Int64) {
	r.t.Helper()
	k, err := r.connect().NewConsumer(pulsemq.ConsumerMode(mode))
	if err != nil {
		r.t.Fatal(err)
	}
	if err := k.AssignTopic(within(r.t), "t", pulsemq.StartEarliest()); err != nil {
		r.t.Fatal(err)
	}
	users.Go(func() {
		defer k.Close()
		defer func() {
			if had.Load() != r.acked.Load() {
				r.t.Errorf("a consumer has had %d of %d records", had.Load(), r.acked.Load())
			}
		}()
		next := make([]int64, networkPartitions)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go func() {
			<-r.sent
			processtest.Eventually(r.t, func() bool { return ctx.Err() != nil || had.Load() == r.acked.Load() })
			cancel()
		}()
		for {
			records, err := k.Poll(ctx)
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				r.t.Error(err)
				return
			}
			for _, record := range records {
				if want := fmt.Sprintf("%d/%d", record.Partition,
					next[record.Partition]); string(record.Value) != want || record.Offset != next[record.Partition] {
					r.t.Errorf("partition %d has %s at offset %d, want %s", record.Partition,
						record.Value, record.Offset, want)
					return
				}
				next[record.Partition]++
				had.Add(1)
			}
		}
	})
}
