package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Node 2's tail truncates the new leader's log, which then has no room for the entry. Node 3's log is newer too.
func TestNewLeaderComparesLogsAgainAfterATruncation(t *testing.T) {
	d := newDirect(3, 1)
	for node, terms := range [][]core.Term{{1, 1, 1}, {1, 2}, {1, 1, 1, 1}} {
		for _, term := range terms {
			d.logs[node][0].append(term)
		}
	}
	leader, all := d.replicators[0], Voters{1, 2, 3}
	leader.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 5, Leader: 1, Voters: all, Base: all})
	d.settle()
	d.logs[0][0].busy, d.logs[2][0].reads = true, nil
	leader.handleTail(2, logRange{17, 5, Position{1, 1}}, testFrame(17, Position{2, 2}, ""))
	d.settle()
	if reads := d.logs[2][0].reads; len(reads) != 1 || reads[0].from != 2 {
		t.Errorf("node 3 has started the reads %+v, want one from index 2", reads)
	}
}
