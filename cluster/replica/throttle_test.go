package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// The 30 records total 6 MB. They are sent as a log copy if the log was trimmed, and otherwise as
// entries.
func TestLearnerIsFilledAtTheCopyRate(t *testing.T) {
	for _, trimmed := range []int{0, 12} {
		s := newStored(t, Voters{1})
		leader := s.nodes[0]
		leader.replicator.Limits.CopyRate = 1 << 20
		s.produce(30 + trimmed)
		s.must(leader.store.Trim(leader.log, core.Offset(trimmed)))
		s.pass(2e9)
		began := s.now
		s.planLearner()
		s.until("the copy", s.same)
		if took := s.now - began; took < 5e9 || took > 8e9 {
			t.Errorf("with %d records trimmed it has taken %d ms", trimmed, took/1e6)
		}
	}
}

func TestVoterCatchesUpWhateverTheCopyRate(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader := s.replicators[0]
	leader.Limits.CopyRate = 100 << 10
	leader.Disconnected(2)
	s.produce(8)
	s.links[0].sequence[2] = 0
	leader.Connected(2, 1)
	if s.pass(2e9); !s.same() {
		t.Error("the voter is still behind")
	}
}
