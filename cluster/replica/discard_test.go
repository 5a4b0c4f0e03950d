package replica

import "testing"

// Node 1 has records that node 2 lacks, and one of them is corrupt.
func TestUnreadableTailIsDiscardedUnlessItMayBeCommitted(t *testing.T) {
	for _, suspect := range []bool{false, true} {
		both := Voters{1, 2}
		s := newStored(t, both)
		leader, follower := s.nodes[0], s.nodes[1]
		s.produce(2)
		s.until("replication", s.same)
		s.disconnect()
		s.produce(20)
		s.hurt(leader, 4)
		follower.State().Suspect, s.cuts = suspect, !suspect
		leader.replicator.Connected(2, 1)
		for range 10 {
			s.pass(1e9)
			s.reappoint(both, 2) // a leader in between may have committed the records
		}
		if leader.MayServe() == suspect {
			t.Fatalf("with a suspect follower: %v, the leader serves: %v", suspect, suspect)
		}
		if !suspect {
			s.produce(1)
			s.until("replication behind the cut", s.same)
			if end := follower.log.EndOffset(); end != 5 || len(leader.corruptRanges()) > 0 {
				t.Errorf("%d records, damage %v", end, leader.corruptRanges())
			}
		}
	}
}
