package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// A FETCH of several partitions waits until one of them has records, and no longer.
func TestFetchWaitsForTheFirst(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, fetchFrom(12, 500, 0, 0, 0, 0)))
	b.run()
	if len(b.socket.sent) != 0 || len(b.waiting) != 4 {
		t.Fatalf("%d bytes were sent, %d partitions are watched", len(b.socket.sent),
			len(b.waiting))
	}
	reader := b.socket
	b.open()
	ask(b, produce(9, -1, testBatch(t, "value"), 2), kmsg.NewPtrProduceResponse())
	b.socket = reader
	got := next(b, 1, 12, kmsg.NewPtrFetchResponse()).Topics[0].Partitions
	for i, p := range got {
		if want := i == 2; len(p.RecordBatches) > 0 != want || p.ErrorCode != 0 {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
	// The other partitions are still watched, so only the one that had records is read again.
	b.asked = 0
	b.receive(request(2, fetchFrom(12, 500, 0, 0, 1, 0)))
	b.run()
	if b.asked != 2 || len(b.waiting) != 4 {
		t.Errorf("%d reads for one partition that moved, %d watches", b.asked, len(b.waiting))
	}
	if b.unreturned != 0 {
		t.Errorf("%d answers were not given back", b.unreturned)
	}
}

// Without new records, the response is empty after the client's maximum wait. Watches continue.
func TestFetchEndsItsWait(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, fetchFrom(12, 500, 0, 0)))
	b.run()
	b.expire() // as the broker's own limit does
	if len(b.socket.sent) != 0 || len(b.waiting) != 2 {
		t.Fatalf("%d bytes were sent, %d watches", len(b.socket.sent), len(b.waiting))
	}
	b.clock.now += 499e6
	b.reactor.Tick()
	if len(b.socket.sent) != 0 {
		t.Fatal("the answer came too early")
	}
	b.clock.now += 1e6
	b.reactor.Tick()
	got := next(b, 1, 12, kmsg.NewPtrFetchResponse()).Topics[0].Partitions
	if len(got) != 2 || len(got[0].RecordBatches)+len(got[1].RecordBatches) != 0 {
		t.Errorf("%+v", got)
	}
}

// For a Fetch of one partition, the shard does the waiting.
func TestFetchOfOnePartition(t *testing.T) {
	b := newBench(t)
	m := fetchFrom(12, 500, 0)
	m.MinBytes = 1000
	b.receive(request(1, m))
	b.run()
	if q := b.seen[0]; q.BytesMin != 1000 || q.Wait != 500e6 || len(b.waiting) != 1 {
		t.Errorf("%+v", q)
	}
	b.expire()
	next(b, 1, 12, kmsg.NewPtrFetchResponse())
}

// A shutdown does not wait for records that may never come.
func TestFetchEndsWithTheBroker(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, fetchFrom(12, 30_000, 0, 0)))
	b.run()
	b.reactor.Drain()
	next(b, 1, 12, kmsg.NewPtrFetchResponse())
	if !b.reactor.Drained() {
		t.Error("the reactor still owes an answer")
	}
}

// Fetching allocates nothing, from one partition or from several.
func TestFetchAllocatesNothing(t *testing.T) {
	for _, offsets := range [][]int64{{5}, {5, 5, 5}} {
		b := newBench(t)
		b.socket.forgets = true
		batch := testBatch(t, "value")
		batches := &mail.Batches{Slices: [][]byte{batch}, Bytes: len(batch)}
		bytes := request(1, fetchFrom(12, 500, offsets...))
		once := func() {
			b.receive(bytes)
			for {
				q, ok := b.link.Requests.Pop()
				if !ok {
					break
				}
				if q.Kind == mail.RequestFetch {
					b.answer(&q, mail.Answer{Kind: mail.AnswerFetch, HighWatermark: 6,
						Batches: batches})
				}
			}
			b.reactor.Turn()
		}
		for range 100 {
			once()
		}
		if n := testing.AllocsPerRun(1000, once); n != 0 {
			t.Errorf("%v allocations for a FETCH of %d partitions", n, len(offsets))
		}
		if b.session.Busy() || b.session.ended {
			t.Error("a FETCH was not answered")
		}
	}
}

// A client that seeks does not get the records found by the watch on its old offset.
func TestFetchAfterASeek(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, fetchFrom(12, 500, 0, 0)))
	b.run()
	b.clock.now += 500e6
	b.reactor.Tick()
	next(b, 1, 12, kmsg.NewPtrFetchResponse())
	b.receive(request(2, fetchFrom(12, 500, 3, 0)))
	b.run()
	reader := b.socket
	b.open()
	ask(b, produce(9, -1, testBatch(t, "value"), 0), kmsg.NewPtrProduceResponse())
	if len(reader.sent) != 0 || b.unreturned != 0 {
		t.Errorf("%d bytes were sent, %d answers not given back", len(reader.sent), b.unreturned)
	}
}

// Batches that were read for a response that is never sent are released.
func TestFetchThatIsLost(t *testing.T) {
	b := newBench(t)
	b.logs[16] = [][]byte{testBatch(t, "value")}
	b.receive(request(1, fetchFrom(12, 500, 0, 0)))
	first, _ := b.link.Requests.Pop()
	b.serve(&first)
	b.reactor.Turn()
	if b.unreturned != 1 || len(b.socket.sent) != 0 {
		t.Fatalf("%d answers are out, %d bytes were sent", b.unreturned, len(b.socket.sent))
	}
	b.socket.Close()
	b.run()
	if b.unreturned != 0 {
		t.Errorf("%d answers were not given back", b.unreturned)
	}
}

// Clients size their buffers by max_bytes, so only a response's first batch may exceed it.
func TestFetchKeepsToItsBytes(t *testing.T) {
	batch := testBatch(t, string(make([]byte, 200<<10)))
	for limit, want := range map[int32]int{1: 1, 300 << 10: 1, 500 << 10: 2, 1 << 20: 4} {
		b := newBench(t)
		ask(b, produce(9, -1, batch, 0, 1, 2, 3), kmsg.NewPtrProduceResponse())
		m, got := fetchFrom(12, 500, 0, 0, 0, 0), 0
		m.MaxBytes = limit
		for _, p := range ask(b, m, kmsg.NewPtrFetchResponse()).Topics[0].Partitions {
			got += len(p.RecordBatches) / len(batch)
			if p.HighWatermark != 1 { // also where no record has found room
				t.Errorf("%d bytes: partition %d ends at %d", limit, p.Partition, p.HighWatermark)
			}
		}
		if b.run(); got != want || b.unreturned != 0 {
			t.Errorf("%d bytes: %d batches, want %d; %d not given back", limit, got, want,
				b.unreturned)
		}
	}
}

// If only one partition has a backlog, only that one is read, and it gets the whole byte limit.
func TestFetchOfOneBusyPartition(t *testing.T) {
	b := newBench(t)
	b.logs[16] = [][]byte{testBatch(t, "value")}
	for range 2 {
		b.asked, b.seen = 0, nil
		ask(b, fetchFrom(12, 500, 0, 0, 0, 0), kmsg.NewPtrFetchResponse())
	}
	if b.asked != 1 || b.seen[0].BytesMax != 1<<20 {
		t.Errorf("%d reads, the first of %d bytes", b.asked, b.seen[0].BytesMax)
	}
}

func TestFetchOfNoBytesDoesNotWait(t *testing.T) {
	m := fetchFrom(12, 500, 0, 0)
	m.MinBytes = 0
	ask(newBench(t), m, kmsg.NewPtrFetchResponse())
}
