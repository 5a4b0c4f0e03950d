package netio

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// A code that is counted as INTERNAL fires a critical alert.
func TestEveryErrorCodeHasItsOwnCounter(t *testing.T) {
	for _, info := range proto.Codes() {
		var s Stats
		s.Fail(info.Code)
		if info.Code != proto.CodeInternal && s.Failures[proto.CodeInternal] != 0 {
			t.Errorf("%s is counted as INTERNAL; raise failureCodes", info.Name)
		}
	}
}

// Otherwise /metrics would omit a reactor that is too busy to respond to the first scrape.
func TestReactorHasStatsBeforeItsFirstTurn(t *testing.T) {
	if r, _, _ := testReactor(1); r.snapshots.newest.Load() == nil {
		t.Error("a new reactor has published no counters")
	}
}
