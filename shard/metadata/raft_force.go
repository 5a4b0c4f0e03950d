package metadata

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// With cluster.force-controller, a starting node that cannot reach a majority makes itself the only
// metadata voter. The setting's value is a metadata epoch, and it applies only at that epoch.
// Forcing raises the epoch, so the setting has no further effect if it is left in the
// configuration.

const (
	// forceWait is how long a starting node first waits for a majority.
	forceWait = 3 * time.Second

	// The new log starts far enough ahead that it replaces the log of every other survivor.
	forcedIndexGap = 1 << 20
	forcedTermGap  = 1 << 16
)

// mustForce reports whether the operator has asked to force and no majority is reachable.
func (rn *raftNode) mustForce() bool {
	if rn.group == nil || rn.service.ready || rn.group.Status().Leader != 0 ||
		rn.shard.Now < rn.bootedAt+int64(forceWait) || rn.unwritten.Len()+rn.unsynced.Len() > 0 {
		return false
	}
	lacks := func(voters []core.NodeID) bool {
		down := slices.DeleteFunc(slices.Clone(voters), rn.shard.Options.Rules.Up)
		return len(down) > 0 && 2*len(down) >= len(voters)
	}
	epoch, members := rn.shard.Options.Cluster.ForceController, rn.group.Members()
	return epoch != 0 && epoch == rn.service.state.Epoch() &&
		(lacks(members.Voters) || lacks(members.Outgoing))
}

// force restarts the Raft group with this node as its only voter. It keeps all of this node's log
// entries, because any of them may have been committed.
func (rn *raftNode) force() {
	state := rn.service.state.Clone()
	applied, _ := rn.group.Position()
	for _, e := range rn.persisted.Entries {
		if e.Index <= applied || e.Kind != consensus.EntryCommand {
			continue
		}
		command, err := cluster.ParseCommand(e.Payload)
		if err != nil {
			rn.service.host.Fail(err)
			return
		}
		_, _ = state.Apply(command) // a rejection is a valid outcome
	}
	rn.shard.Ports.Log.Warn("this node was forced to become the only metadata voter",
		"metadata_epoch", state.Epoch(), "voters", rn.group.Members().Voters)
	state.SkipAhead(time.Unix(0, rn.shard.Wall))
	rn.startAsOnlyVoter(state, applied+forcedIndexGap, rn.persisted.HardState.Term+forcedTermGap)
}
