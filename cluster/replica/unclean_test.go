package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestSuspectsCountAfterTheirTimeout(t *testing.T) {
	for _, synced := range []bool{false, true} {
		d := newDirect(3, 1)
		for _, r := range d.replicators {
			r.Limits.SuspectTimeout = 3 * time.Second
			r.partitions[0].Suspect, r.partitions[0].synced = true, synced
			r.Disconnected(3)
		}
		d.assignLeader(LeaderAssignment{Epoch: 5, Leader: 1, Voters: voters(1, 2, 3), Base: voters(1, 2, 3)})
		for i, want := range []bool{false, !synced} {
			for range 3 * ticksPerCheck {
				d.tick(3)
			}
			reported := d.heard()
			if d.replicators[0].IsLeader(0) != want || strings.Contains(reported, "unclean") != want {
				t.Errorf("synced %v, after %d seconds: %q", synced, 3*(i+1), reported)
			}
		}
	}
}

// diverge makes node 2 start an epoch without the records that node 1 has committed.
func diverge(t *testing.T, level core.Durability) (s *stored, returned, leader *storedNode) {
	s = newStored(t, Voters{1})
	s.produce(3)
	returned, leader = s.nodes[0], s.nodes[1]
	s.pass(1e9)
	s.cuts = true
	returned.SetDurability(level)
	leader.SetDurability(level)
	returned.Resign()
	for _, r := range s.replicators {
		r.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 2, Leader: 2, Voters: Voters{2}, Base: Voters{2},
			Target: Voters{1, 2}})
	}
	return s, returned, leader
}

func TestDivergedSyncReplicaIsSetAside(t *testing.T) {
	s, returned, leader := diverge(t, core.DurabilitySync)
	last, end := returned.Last(), returned.log.EndOffset()
	returned.partition().divergedAt = -1
	s.until("the contradiction", returned.SetAside)
	if got, want := returned.DivergedAt(), leader.log.EndOffset(); got != want {
		t.Errorf("the logs diverge at offset %d, want %d", got, want)
	}
	s.pass(10e9)
	if !returned.SetAside() || leader.InSync(1) || returned.Last() != last ||
		returned.log.EndOffset() != end || end == 0 {
		t.Errorf("the replica ends at %v, offset %d; want it set aside at %v, offset %d",
			returned.Last(), returned.log.EndOffset(), last, end)
	}
}

func TestSetAsideReplicaStaysSoAfterARestart(t *testing.T) {
	s, returned, _ := diverge(t, core.DurabilitySync)
	s.until("the contradiction", returned.SetAside)
	s.pass(1e9)
	for level, want := range map[core.Durability]bool{core.DurabilitySync: true, core.DurabilityBatch: false} {
		if got := s.restart(returned, level, func(*segment.Store) {}).SetAside(); got != want {
			t.Errorf("with durability %v, the replica is set aside: %v, want %v", level, got, want)
		}
	}
}

func TestLoweringDurabilityReleasesSetAsideReplica(t *testing.T) {
	s, returned, leader := diverge(t, core.DurabilitySync)
	s.until("the contradiction", returned.SetAside)
	s.pass(10e9)
	returned.SetDurability(core.DurabilityBatch)
	leader.SetDurability(core.DurabilityBatch)
	s.until("the copy", func() bool { return leader.InSync(1) })
	returned.SetDurability(core.DurabilitySync)
	leader.SetDurability(core.DurabilitySync)
	s.pass(10e9)
	if returned.SetAside() || !leader.InSync(1) || returned.Last() != leader.Last() {
		t.Errorf("the replica ends at %v (set aside: %v); want it in sync at %v", returned.Last(),
			returned.SetAside(), leader.Last())
	}
}

func TestDivergedReplicaIsCopiedFromScratch(t *testing.T) {
	s, returned, leader := diverge(t, core.DurabilityBatch)
	s.until("the copy", func() bool { return leader.InSync(1) })
	appender := leader.Replica()
	_, err := appender.AppendControl(format.FrameState, []byte{1}, core.DurabilitySync)
	s.must(err)
	if s.pass(1e9); !s.same() || returned.log.EndOffset() != 0 || returned.Last() != leader.Last() {
		t.Errorf("the logs end at %v and %v", returned.Last(), leader.Last())
	}
}

// restart opens a node's replica as the next process would after a power cut.
func (s *stored) restart(old *storedNode, level core.Durability, prepare func(*segment.Store)) *Replicated {
	n := &storedNode{fs: old.fs.Crash(1, mem.CrashOptions{Data: mem.FateDrop})}
	dir, err := datadir.Open(n.fs, datadir.Options{Shards: 1, JournalFileBytes: 1 << 20})
	s.must(err)
	store, err := segment.OpenStore(dir, 0, segment.Ports{Disk: n.fs.Driver(mem.DriverOptions{}),
		FS: n.fs, Clock: s, Workers: n, Slabs: core.HeapSlabs{}, Replicas: Standalone{}}, segment.Options{})
	s.must(err)
	prepare(store)
	l := NewReplicated(n)
	log, err := store.OpenLog(segment.LogIdentity{Partition: 17},
		segment.LogOptions{Replicated: true, Durability: level, SegmentBytes: 1 << 20}, l)
	s.must(err)
	NewReplicator(1, Ports{}).Replicate(l, 17, store, log, level)
	return l
}

func TestMarkAllSuspectAppliesToASyncedReplica(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	s.produce(1)
	if s.restart(s.nodes[0], core.DurabilitySync, func(*segment.Store) {}).State().Suspect {
		t.Error("an ordinary restart makes a synced replica suspect")
	}
	if !s.restart(s.nodes[0], core.DurabilitySync, (*segment.Store).MarkAllSuspect).State().Suspect {
		t.Error("the replica is not suspect after MarkAllSuspect")
	}
}

func TestReplicaIsNotSetAsideForALossFromBeforeItsTopicUsedSync(t *testing.T) {
	s, returned, leader := diverge(t, core.DurabilityBatch)
	returned.SetDurability(core.DurabilitySync)
	s.until("the opening of the epoch", leader.MayServe)
	leader.SetDurability(core.DurabilitySync)
	s.until("the copy", func() bool { return leader.InSync(1) || returned.SetAside() })
	if returned.SetAside() || returned.Last() != leader.Last() {
		t.Errorf("the replica ends at %v (set aside: %v), want %v", returned.Last(), returned.SetAside(), leader.Last())
	}
}
