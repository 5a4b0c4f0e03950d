package pulsemq

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	lingerTime = 10 * time.Millisecond
	ackTime    = time.Millisecond
)

// lingerTest is a connected producer and a topic of 128 partitions, on a fake clock.
type lingerTest struct {
	*testing.T
	cluster  *fakebroker.Cluster
	producer *Producer

	mu       sync.Mutex
	faults   map[uint32]fakebroker.Fault // by partition; the others are acknowledged after ackTime
	requests []uint32                    // the partition of each produce request
}

func runLingerTest(t *testing.T, test func(*lingerTest), options ...ProducerOption) {
	synctest.Test(t, func(t *testing.T) {
		c := fakebroker.NewPiped()
		t.Cleanup(c.Close)
		c.Create("t", 128)
		l := &lingerTest{T: t, cluster: c, faults: map[uint32]fakebroker.Fault{}}
		l.producer = producer(t, connect(t, c, ClientDial(c.Node(1).DialPipe)),
			append([]ProducerOption{ProducerLinger(lingerTime)}, options...)...)
		l.send(127)
		l.flush()
		c.SetFault(l.receive)
		test(l)
	})
}

func (l *lingerTest) receive(m proto.Message) fakebroker.Fault {
	request, ok := m.(*proto.ProduceRequest)
	if !ok {
		return fakebroker.Fault{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, request.Partition)
	if fault, ok := l.faults[request.Partition]; ok {
		return fault
	}
	return fakebroker.Fault{Lag: ackTime}
}

// send sends one message to each partition, a microsecond apart.
func (l *lingerTest) send(partitions ...uint32) {
	for _, n := range partitions {
		l.submit(&Message{Topic: "t", Partition: PartitionNumber(n)})
		time.Sleep(time.Microsecond)
	}
}

func (l *lingerTest) submit(m *Message) {
	if err := l.producer.SendAsync(l.Context(), m, func(Result, error) {}); err != nil {
		l.Fatal(err)
	}
}

func (l *lingerTest) flush() {
	if err := l.producer.Flush(l.Context()); err != nil {
		l.Fatal(err)
	}
}

// occupy sends a request that meets the fault to each partition.
func (l *lingerTest) occupy(fault fakebroker.Fault, partitions ...uint32) {
	l.Helper()
	l.mu.Lock()
	for _, n := range partitions {
		l.faults[n] = fault
	}
	l.mu.Unlock()
	l.send(partitions...)
	l.expect(0, partitions...)
}

// advance moves the clock, and returns the requests since its last call.
func (l *lingerTest) advance(d time.Duration) (requests []uint32) {
	time.Sleep(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	requests, l.requests = l.requests, nil
	return requests
}

func (l *lingerTest) expect(after time.Duration, partitions ...uint32) {
	l.Helper()
	if got := l.advance(after); !slices.Equal(got, partitions) {
		l.Fatalf("after %v, got requests for partitions %v, want %v", after, got, partitions)
	}
}

var noResponse = fakebroker.Fault{Silent: true}

func TestLingerBatchesKeyedMessages(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		const messages = 20_000
		random := rand.New(rand.NewPCG(1, 2))
		for range messages {
			l.submit(&Message{Topic: "t", Key: fmt.Append(nil, random.Uint64())})
			time.Sleep(time.Second / 100_000)
		}
		l.flush()
		perRequest := messages / float64(len(l.advance(0)))
		l.Logf("%.1f messages per request", perRequest)
		if perRequest < 7 {
			l.Error("want at least 7 messages per request")
		}
		l.send(5) // a lone message
		l.expect(0, 5)
	})
}

func TestLingerGivesAFreeSlotToTheOldestBatch(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		l.occupy(noResponse, 0, 1, 2)
		l.send(3, 9, 3, 7)
		l.expect(0, 3)
		l.expect(ackTime, 9)
		l.expect(ackTime, 3)
		l.expect(ackTime, 7)
	})
}

func TestLingerEndsWithoutAFreeSlot(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		l.occupy(noResponse, 0, 1, 2, 3)
		l.send(4)
		l.expect(lingerTime - 2*time.Microsecond)
		l.expect(time.Microsecond, 4)
		l.send(5, 5) // a full batch
		l.expect(0, 5)
		l.send(6)
		go l.producer.Flush(l.Context())
		l.expect(0, 6)
	}, ProducerBatchRecords(2))
}

func TestLingerOfZeroNeedsNoSlot(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) { l.occupy(noResponse, 0, 1, 2, 3, 4, 5) }, ProducerLinger(0))
}

func TestLingerSlotIsFreedByARejection(t *testing.T) {
	for _, code := range []proto.Code{ErrOverloaded, ErrNotAllowed, ErrUnknownTopic} {
		runLingerTest(t, func(l *lingerTest) {
			l.cluster.Create("other", 1)
			l.occupy(noResponse, 1, 2, 3)
			l.occupy(fakebroker.Fault{Lag: ackTime, Disown: code.Errorf("injected")}, 4)
			l.submit(&Message{Topic: "other"})
			l.expect(0)
			l.expect(ackTime, 0)
		}, ProducerRetry(time.Minute, time.Minute))
	}
}

func TestLingerSlotIsFreedByATimeout(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		l.occupy(noResponse, 0, 1, 2, 3)
		l.expect(time.Second - ackTime)
		l.send(4, 5)
		l.expect(0)
		l.expect(ackTime, 4, 5)
	}, ProducerDeliveryTimeout(time.Second))
}

func TestLingerSlotIsFreedByALostConnection(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		l.occupy(noResponse, 0, 1, 2, 3)
		l.send(4)
		l.expect(0)
		l.cluster.Node(1).DropAll()
		l.expect(lingerTime/2, 4)
	}, ProducerRetry(time.Minute, time.Minute))
}

func TestLingerSlotIsPassedOnByAPartitionWithoutALeader(t *testing.T) {
	runLingerTest(t, func(l *lingerTest) {
		l.cluster.MoveLeader("t", 4, 0)
		if _, err := l.producer.client.cluster.Refresh(l.Context(), "t"); err != nil {
			l.Fatal(err)
		}
		l.occupy(noResponse, 0, 1, 2)
		l.send(3, 4, 5)
		l.expect(0, 3)
		l.expect(ackTime, 5)
	})
}

func TestDefaultLingerGrowsWithThePartitionsInFlight(t *testing.T) {
	defaultLinger := func(c *producerConfig) { *c = producerConfigDefault() }
	for _, c := range []struct {
		option ProducerOption
		busy   uint32
		each   int // messages per partition
		want   time.Duration
	}{
		{defaultLinger, 4, 1000, time.Millisecond},
		{defaultLinger, 80, 1, time.Millisecond},
		{defaultLinger, 80, 50, 10 * time.Millisecond},
		{ProducerLinger(time.Millisecond), 80, 50, time.Millisecond},
	} {
		runLingerTest(t, func(l *lingerTest) {
			for n := range c.busy {
				l.faults[n] = noResponse
			}
			for n := range c.busy {
				l.send(slices.Repeat([]uint32{n}, c.each)...)
			}
			l.advance(2 * lingerDefaultMax)
			l.send(100)
			l.expect(c.want - 2*time.Microsecond)
			l.expect(time.Microsecond, 100)
		}, c.option)
	}
}
