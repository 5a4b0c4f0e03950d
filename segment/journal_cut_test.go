package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Two groups were in flight when power was lost: the first is gone, and only the second's header is
// intact. Recovery truncates both, and later recoveries do not report the remains as corruption.
func TestTruncatedJournalWriteIsNotReportedAsCorruptLater(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability = core.DurabilityBatch })
	o := r.serve(16)[0]
	o.append(1, 10)
	r.settle()
	r.tick(2e9)
	acked := o.log.DurableOffset()
	first, name := r.store.journal.position, r.store.journal.current.path
	o.append(1, 5000)
	r.turn()
	second := r.store.journal.position
	o.append(1, 9000)
	r.turn()
	r.fs = r.fs.Kill(0)
	r.patch(name, first, make([]byte, second-first))
	r.patch(name, second+4096, make([]byte, 4096))
	for round := range 3 {
		r.kill(0)
		o = r.open(16)
		if got := r.store.stats.JournalCorruptions; got != 0 || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("start %d: %d damages of the journal, damaged %+v", round, got,
				o.log.CorruptRanges())
		}
		if r.store.Clean() != (round == 2) {
			t.Fatalf("start %d: clean is %v", round, r.store.Clean())
		}
		if got := o.log.EndOffset(); round == 0 && got != acked {
			t.Fatalf("the log ends at %d, want %d", got, acked)
		}
		r.store.Start()
		o.append(1, 10)
		r.settle()
		if round == 1 {
			r.stop()
		}
	}
}
