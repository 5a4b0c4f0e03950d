package coordinator

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestSingleUseIDsDoNotDisplaceResumableProducers(t *testing.T) {
	s, p := newState(), core.Producer{ID: core.TransactionalProducer(3, 1)}
	s.counter = 2
	s.resumables.add(resumable{name: hashName("app"), producer: p, reused: true}, resumableMax)
	for i := range 2 * resumableMax {
		s.resumables.add(resumable{name: hashName(fmt.Sprint(i)), producer: p}, resumableMax)
	}
	kept := restored(t, s.AppendState(nil)).resumables
	if len(kept) != resumableMax || !kept.has("app", p) || kept.has("0", p) || !kept.has(fmt.Sprint(2*resumableMax-1), p) {
		t.Errorf("%d records are kept, want %d: the reused ID and the newest others", len(kept), resumableMax)
	}
	if s.Restored(1); s.resumables.has("app", p) {
		t.Error("a producer can resume although the log may have lost its successor")
	}
}
