package metadata

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A node that was restored from a disk snapshot replays the producer ID reservations of its
// previous process. It must not use those IDs, because that process has already handed them out.
func TestOnlyThisStartupsProducerIDsAreUsed(t *testing.T) {
	shard, state := &port.Shard{}, cluster.NewMetadata(cluster.Options{})
	shard.Options.Rules.Node, shard.Options.DirectoryID = 1, [16]byte{1}
	s := &Service{shard: shard}
	s.decider = &raftNode{service: s, shard: shard, startCount: 2}
	_, _ = state.Apply(&cluster.FeatureFinalize{Level: core.LevelNewest})
	for start, want := range []bool{false, true} {
		if _, err := state.Apply(&cluster.NodeStart{Node: 1, DirectoryID: [16]byte{1},
			Start: uint64(start + 1), Level: core.LevelNewest}); err != nil {
			t.Fatal(err)
		}
		if got := s.ownsReservation(&cluster.ProducerReserve{Node: 1}, state); got != want {
			t.Errorf("startup 2 uses the IDs of startup %d: %v, want %v", start+1, got, want)
		}
	}
}

func TestCorruptMetadataIsRememberedInAStateFile(t *testing.T) {
	s := &Service{shard: &port.Shard{}}
	s.resetState()
	s.replayed.stateLost = true
	if err := s.Restore(s.Snapshot(nil)); err != nil {
		t.Fatal(err)
	}
	if err := s.replayed.checkCorruption(&segment.Log{}); !errors.Is(err, errCorrupt) {
		t.Errorf("the next startup finds %v, want corrupt metadata", err)
	}
}
