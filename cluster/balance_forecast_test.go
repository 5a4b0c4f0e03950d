package cluster

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// wantForecast checks that a dry run's moves lead to the same placement as the command does.
func (c *measuredCluster) wantForecast(command Command) {
	c.t.Helper()
	before := c.Clone()
	moves := c.Forecast(command, c.rules().Conditions()).Moves
	c.settle(command)
	before.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
		for _, move := range moves {
			if move.Partition() == id && move.Transferee != 0 {
				a.Leader = move.Transferee
			} else if move.Partition() == id {
				a.Voters = move.To
			}
		}
		if want, _ := c.LeaderAssignment(id); a.Leader != want.Leader || !slices.Equal(a.Voters, want.Voters) {
			c.t.Errorf("partition %d: the dry run ends with leader %d of %v, want %d of %v", id, a.Leader, a.Voters, want.Leader, want.Voters)
		}
		return true
	})
}

func TestADryRunListsTheLeadersThatMoveToNewReplicas(t *testing.T) {
	for _, nodes := range []int{4, 6, 9} {
		c := newMeasuredCluster(t, 3)
		c.create(18, 3, ReplicaUsage{Bytes: gb})
		c.join(nodes)
		c.wantForecast(&BalanceSet{On: true})
	}
}

func TestADryRunIsEvenAcrossTwoPreferredRacks(t *testing.T) {
	c := newRackedCluster(t, "abcde", core.LevelHandover)
	c.settle(&LeaderRacksSet{"a"})
	c.create(12, 3, ReplicaUsage{})
	c.create(6, 1, ReplicaUsage{})
	c.wantForecast(&LeaderRacksSet{"a,b"})
	c.wantLeaders("[9 9 0 0 0]")
}

func TestADryRunCountsTheSpaceOfItsEarlierRounds(t *testing.T) {
	c := newMeasuredCluster(t, 1)
	c.create(12, 1, ReplicaUsage{Bytes: gb})
	c.join(2)
	c.disks[2] = 3 * gb
	c.wantForecast(&BalanceSet{On: true})
	c.wantLoads("2/2")
}

func TestADryRunCountsTheMemoryOfEmptyReplicas(t *testing.T) {
	c := newMeasuredCluster(t, 1)
	c.create(24, 1, ReplicaUsage{})
	c.join(2)
	c.memories[2] = 4 * emptyReplicaMemory
	o := c.Forecast(&BalanceSet{On: true}, c.rules().Conditions())
	copies := slices.DeleteFunc(o.Moves, func(m Move) bool { return m.Transferee != 0 })
	if len(copies) == 0 || len(copies) > 4 || len(o.Blocked) == 0 {
		t.Errorf("got %d copies and %d blocked ones, want 1 to 4 copies and some blocked ones", len(copies), len(o.Blocked))
	}
}
