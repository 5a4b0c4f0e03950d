package schedule_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

var seeds = flag.Uint64("seeds", 2, "how many runs against the model")

// model is a sorted slice.
type model []modelled

type modelled struct {
	key, id string // the ID is also its value
	due     int64
}

func (m model) split(now int64) (due, waiting []string) {
	for _, x := range m {
		if x.due <= now {
			due = append(due, x.id)
		} else {
			waiting = append(waiting, x.id)
		}
	}
	return due, waiting
}

func same(t *testing.T, what string, got, want []string) {
	t.Helper()
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	if i < max(len(got), len(want)) {
		t.Fatalf("%d are %s, want %d; from number %d on: %.20q, want %.20q", len(got), what,
			len(want), i, got[i:min(i+5, len(got))], want[i:min(i+5, len(want))])
	}
}

// With a tiny memtable, power losses interrupt flushes, merges and deliveries.
func TestSchedulerMatchesASortedSliceModel(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runModel(t, seed) })
	}
}

func runModel(t *testing.T, seed uint64) {
	random, n := rand.New(rand.NewPCG(seed, 1)), newNode(t, 2<<(10+seed%3), 1)
	if seed%2 == 1 { // blocks are cut short and read again
		n.memoryBytes = 2 << 10
		n.started()
	}
	var m model
	sent := 0
	check := func() {
		n.pass(5 * time.Millisecond)
		due, waiting := m.split(n.now())
		n.listed() // a step at this very millisecond
		same(t, "delivered", n.delivered(), due)
		same(t, "listed", n.listed(), waiting)
		if s := n.stats(); s.Cancels == 0 && s.Messages != int64(len(waiting)) {
			t.Fatalf("%d are counted, and %d wait", s.Messages, len(waiting))
		}
	}
	for step := range 170 {
		switch roll := random.IntN(40); {
		case roll < 26:
			var records []proto.Record
			for range 1 + random.IntN(40) {
				sent++
				at := n.now() - 50 + random.Int64N([]int64{200, 20e3, 1e6}[random.IntN(3)])
				x := modelled{fmt.Sprint(random.IntN(50)), fmt.Sprint(sent), max(at, n.now())}
				m, records = append(m, x), append(records,
					record(x.key, x.id, proto.Attributes{ID: []byte(x.id), DeliverAt: at}))
			}
			slices.SortStableFunc(m, func(a, b modelled) int { return cmp.Compare(a.due, b.due) })
			n.schedule(records...)
		case roll < 28 && step > 120: // before, runs grow until their tier is merged
			check() // nothing is in flight
			key, id := fmt.Sprint(random.IntN(50)), fmt.Sprint(random.IntN(sent+1))
			n.cancel(false, key)
			n.cancel(true, id)
			m = slices.DeleteFunc(m, func(x modelled) bool {
				return x.due > n.now() && (x.key == key || x.id == id)
			})
		case roll < 37:
			n.Clock.Advance(time.Duration(random.IntN(3000)) * time.Millisecond)
			for range 1 + random.IntN(12) {
				n.Turn()
			}
			if random.IntN(6) == 0 {
				n.crash(random.Uint64(), 0)
			}
		case roll < 39:
			_, waiting := m.split(n.now())
			listed := n.listed() // while things move; it may begin with some that are due
			same(t, "listed", listed[max(0, len(listed)-len(waiting)):], waiting)
		default:
			check()
		}
	}
	n.pass(time.Hour)
	check()
}
