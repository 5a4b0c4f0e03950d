package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestPartitionIDsAreStripedAfterFinalizing(t *testing.T) {
	const first, striped = core.PartitionIDFirst, core.PartitionIDStriped
	m := newTestCluster(t, 3)
	createPlaced(t, m, "old", 1, 2, 3)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards - 1},
		&TopicCreate{Topic: topicID(2), Name: "old-deleted", Partitions: 1, Leader: 1},
		&FeatureFinalize{core.LevelSafeguards},
		&TopicAlter{Topic: topicID(1), Partitions: 3, Placement: Placement{{1, []core.NodeID{1}, nil}}},
		&TopicCreate{Topic: topicID(3), Name: "new-deleted", Partitions: 1, Leader: 1},
		&TopicDelete{topicID(2)}, &TopicDelete{topicID(3)})
	snapshot, restored := m.AppendSnapshot(nil), NewMetadata(m.options)
	if err := restored.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[core.PartitionID]PartitionState{
		first: PartitionLive, first + 1: PartitionLive, first + 2: PartitionDeleted,
		// Data under a skipped ID must be quarantined, not removed.
		first + 3: PartitionUnknown, striped: PartitionUnknown, striped + first + 2: PartitionUnknown,
		striped + first + 3: PartitionLive, striped + first + 4: PartitionDeleted,
		striped + first + 5: PartitionUnknown,
	} {
		_, _, before := m.Partition(id)
		if _, _, after := restored.Partition(id); before != want || after != want {
			t.Errorf("ID %d has state %d, and %d after a snapshot, want %d", id, before, after, want)
		}
	}
	if !bytes.Equal(restored.AppendSnapshot(nil), snapshot) {
		t.Error("the restored state has a different snapshot")
	}
	for _, hashedEnd := range []core.PartitionID{first + 1, first + 4} {
		binary.BigEndian.PutUint64(snapshot[2+8+8:], uint64(hashedEnd))
		if restored.Restore(snapshot) == nil {
			t.Errorf("a snapshot that skips a live partition from ID %d on was accepted", hashedEnd)
		}
	}
}

// The lost majority finalized the level and created a topic, and the survivor saw neither.
func TestForcedRecoveryDoesNotReuseStripedIDs(t *testing.T) {
	lost := newTestCluster(t, 3)
	survivor := lost.Clone()
	survivor.SkipAhead(time.Unix(0, 0))
	var ids [2]core.PartitionID
	for i, m := range []*Metadata{lost, survivor} {
		applyAll(t, m, &FeatureFinalize{core.LevelSafeguards})
		ids[i] = createPlaced(t, m, "t", 1, 1, 3).Partitions[0].ID
	}
	if ids[1] != ids[0]+metadataGap {
		t.Errorf("the survivor assigned ID %d, want %d", ids[1], ids[0]+metadataGap)
	}
}

// A partition's data is in its shard's journal, so these results are part of the disk format.
func TestShardOfIsStable(t *testing.T) {
	for id, want := range map[core.PartitionID]core.ShardID{
		1: 13, 16: 5, 17: 6, 1<<32 - 1: 4, 1<<32 + 16: 8, 1<<32 + 17: 9,
	} {
		if got := core.ShardOf(id, 24); got != want {
			t.Errorf("partition %d is on shard %d of 24, want %d", id, got, want)
		}
	}
}

func TestFirstPartitionsOfTopicsAreSpreadOverTheShards(t *testing.T) {
	const shards = 16
	for _, c := range []struct {
		level      core.Level
		partitions uint32
		want       int // shards that have a partition 0
	}{
		{core.LevelRecovery - 1, 16, 1}, // as on the nodes of earlier releases
		{core.LevelRecovery, 16, 16}, {core.LevelRecovery, 128, 16}, {core.LevelRecovery, 1, 16},
		{core.LevelRecovery, 15, 16}, {core.LevelRecovery, 8, 2},
	} {
		m := newTestCluster(t, 0)
		for node := range byte(3) {
			applyAll(t, m, &NodeStart{Node: core.NodeID(node + 1), DirectoryID: [16]byte{node + 1}, Start: 1,
				Level: core.LevelNewest, Shards: shards})
		}
		applyAll(t, m, &FeatureFinalize{c.level})
		first, all := map[core.ShardID]bool{}, make([]int, shards)
		for i := range byte(shards) {
			topic := createPlaced(t, m, fmt.Sprint("t", i), i+1, c.partitions, 3)
			first[core.ShardOf(topic.Partitions[0].ID, shards)] = true
			for _, p := range topic.Partitions {
				all[core.ShardOf(p.ID, shards)]++
			}
			if slices.Max(all) > slices.Min(all)+1 {
				t.Fatalf("%+v: the shards have %v partitions, want an even spread", c, all)
			}
			snapshot := m.AppendSnapshot(nil)
			m = NewMetadata(m.options)
			if err := m.Restore(snapshot); err != nil {
				t.Fatal(err)
			}
		}
		if len(first) != c.want {
			t.Errorf("%+v: partition 0 is on %d shards", c, len(first))
		}
	}
}
