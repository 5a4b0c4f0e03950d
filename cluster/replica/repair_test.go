package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// Nodes 1 and 2 have lost different records. Node 3 is down.
func TestACorruptLeaderRepairsACompactedLogOnlyAsALastResort(t *testing.T) {
	for name, c := range map[string]struct {
		voters           Voters
		compact, repairs bool
	}{
		"node 3 may be intact": {Voters{1, 2, 3}, true, false},
		"no other replica":     {Voters{1, 2}, true, true},
		"no compaction":        {Voters{1, 2, 3}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStored(t, c.voters)
			for _, n := range s.nodes {
				n.store.SetOptions(n.log, segment.LogOptions{Durability: core.DurabilitySync, SegmentBytes: 1 << 20,
					Compact: c.compact, CompactLagMinNanos: 3600e9})
			}
			s.produce(14)
			leader, follower := s.nodes[0], s.nodes[1]
			s.hurt(leader, 2)
			s.hurt(follower, 7)
			s.pass(60e9)
			if repaired := len(follower.corruptRanges()) == 0; repaired != c.repairs {
				t.Errorf("the follower was repaired: %t, want %t", repaired, c.repairs)
			}
			s.produce(1)
			s.until("replication", s.same)
		})
	}
}
