package netio

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	testFetchQuota = 200_000
	quotaSeconds   = 100
	quotaTicks     = 10 * quotaSeconds
)

// pacedReader reads a fixed size whenever its quota allows that.
type pacedReader struct {
	conn         *Conn
	quota        QuotaReader
	bytes, reads int
}

// newPacedReaders returns a fixture and one reader for each size. They share a connection.
func newPacedReaders(sizes ...int) (*guardedFixture, []pacedReader) {
	g := newGuardedFixture(proto.AccessQuota{FetchBytes: testFetchQuota})
	c, _, _ := g.connect(true)
	readers := make([]pacedReader, len(sizes))
	for i, size := range sizes {
		readers[i].conn, readers[i].bytes = c, size
	}
	return g, readers
}

// runReaders lets each reader try once per tick, and checks that together they get their quota.
func runReaders(t *testing.T, g *guardedFixture, readers []pacedReader) {
	t.Helper()
	total := 0
	for range quotaTicks {
		for i := range readers {
			if r := &readers[i]; !r.conn.FullFor(&r.quota) {
				r.conn.chargeReader(&r.quota, r.bytes)
				r.reads++
				total += r.bytes
			}
		}
		g.pass(100 * time.Millisecond)
	}
	if rate := total / quotaSeconds; rate < testFetchQuota*9/10 || rate > testFetchQuota*11/10 {
		t.Errorf("the readers got %d bytes per second, want about %d", rate, testFetchQuota)
	}
}

func TestALightReaderDoesNotWaitForAReplay(t *testing.T) {
	g, readers := newPacedReaders(3*testFetchQuota, 100)
	runReaders(t, g, readers)
	if got := readers[1].reads; got != quotaTicks {
		t.Errorf("the light reader read in %d ticks, want all %d", got, quotaTicks)
	}
}

func TestHeavyReadersTakeTurnsAndCanBecomeLight(t *testing.T) {
	g, readers := newPacedReaders(2*testFetchQuota, 2*testFetchQuota, 100)
	runReaders(t, g, readers)
	if first, second := readers[0].reads, readers[1].reads; second < first-2 {
		t.Errorf("the heavy readers got %d and %d turns, want about the same", first, second)
	}
	readers[1].bytes, readers[1].reads = 100, 0
	runReaders(t, g, readers)
	if got := readers[1].reads; got < quotaTicks*9/10 {
		t.Errorf("after its backlog, a reader read in %d of %d ticks, want nearly all", got, quotaTicks)
	}
}

func TestManyLightReadersShareTheQuota(t *testing.T) {
	sizes := []int{testFetchQuota}
	for range 200 {
		sizes = append(sizes, 1000)
	}
	g, readers := newPacedReaders(sizes...)
	runReaders(t, g, readers)
	for i := range readers {
		if got := readers[i].reads; got < quotaSeconds/5 {
			t.Fatalf("reader %d got %d turns, want one at least every five seconds", i, got)
		}
	}
}

// Kafka's consumers and share consumers use their connection's reader.
func TestFetchesDoNotWaitForAnotherConnectionOrASubscription(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{FetchBytes: testFetchQuota})
	heavy, _, _ := g.connect(true)
	light, _, _ := g.connect(true)
	var subscription QuotaReader
	heavy.ChargeFetch(3 * testFetchQuota)
	light.SendRecords(light.Head(), Records{Batches: someBatches(testFetchQuota), Reader: &subscription})
	light.ChargeFetch(100)
	if got, want := [3]bool{heavy.Full(), light.FullFor(&subscription), light.Full()}, [3]bool{true, true, false}; got != want {
		t.Errorf("the heavy fetches, the subscription and the light fetches wait: %v, want %v", got, want)
	}
}
