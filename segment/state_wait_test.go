package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// eagerOwner appends from within Advanced.
type eagerOwner struct {
	storeFixtureOwner
	more int
}

func (o *eagerOwner) Advanced(l *Log) {
	for ; o.more > 0; o.more-- {
		if o.tryAppend(1, 100<<10, core.DurabilitySync) != nil {
			return
		}
	}
}

// An append from the owner's durability callback may evict the chunk that just became durable. A
// state snapshot that was waiting for that chunk is still written to its file.
func TestStateOfAnEvictedChunk(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes, o.store.StateBytes = 256<<10, 1<<10 })
	r.serve()
	o := &eagerOwner{storeFixtureOwner: storeFixtureOwner{fixture: r, id: 1}}
	o.log = r.store.CreateLog(fixtureIdentity(1), r.options.log, o)
	o.append(1, 100)
	r.settle()
	r.clock.advance(1e6)
	o.append(1, 100<<10)
	r.store.Flush(r.clock.mono) // in flight to the segment
	r.store.Tick(r.clock.mono)  // takes the state
	if !o.log.states.busy {
		t.Fatal("no state was taken")
	}
	o.more = 2
	r.settle()
	if o.more > 0 {
		t.Fatal("nothing was appended from within")
	}
	for range 3 {
		r.tick(1e6)
	}
	if r.store.Stats().StatesWritten == 0 || o.log.states.busy {
		t.Errorf("%d states were written, one is on its way: %v", r.store.Stats().StatesWritten,
			o.log.states.busy)
	}
}
