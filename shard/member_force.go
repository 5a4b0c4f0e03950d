package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// With cluster.force-controller, a starting node that cannot reach a majority becomes the only
// metadata voter. The setting names a metadata epoch, and forcing moves past that epoch, so a
// setting left in the configuration never acts again.

const (
	// forceWait is how long a starting node first waits for a majority.
	forceWait = 3 * time.Second

	// The new log starts far enough ahead that it replaces the log of every other survivor.
	forcedIndexGap = 1 << 20
	forcedTermGap  = 1 << 16
)

// mustForce reports whether the operator has asked to force and no majority is reachable.
func (m *member) mustForce() bool {
	machine := m.admin.machine
	if m.group == nil || m.admin.ready || m.group.Status().Leader != 0 ||
		machine.Now < m.bootedAt+int64(forceWait) || m.records.Len()+m.written.Len() > 0 {
		return false
	}
	lacks := func(voters []core.NodeID) bool {
		down := slices.DeleteFunc(slices.Clone(voters), machine.Options.Rules.Up)
		return len(down) > 0 && 2*len(down) >= len(voters)
	}
	epoch, members := machine.Options.Cluster.ForceController, m.group.Members()
	return epoch != 0 && epoch == m.admin.metadata.Epoch() &&
		(lacks(members.Voters) || lacks(members.Outgoing))
}

// force restarts the group from all of this node's entries, since any of them may be committed.
func (m *member) force() {
	machine, state := m.admin.machine, m.admin.metadata.Clone()
	applied, _ := m.group.Position()
	for _, e := range m.kept.Entries {
		if e.Index <= applied || e.Kind != consensus.EntryCommand {
			continue
		}
		command, err := cluster.ParseCommand(e.Payload)
		if err != nil {
			machine.fatal = err
			return
		}
		_, _ = state.Apply(command) // a rejection is a valid outcome
	}
	machine.Ports.Log.Warn("this node was forced to become the only metadata voter",
		"metadata_epoch", state.Epoch(), "voters", m.group.Members().Voters)
	state.SkipAhead(time.Unix(0, machine.Wall))
	m.beginAlone(state, applied+forcedIndexGap, m.kept.Promise.Term+forcedTermGap)
}
