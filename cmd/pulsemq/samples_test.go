package main

import (
	"errors"
	"io"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard"
)

// slowShards publish their first snapshot after some requests, and never a fresh one.
type slowShards struct {
	requestsLeft []int
	err          error
}

func (s *slowShards) Err() error { return s.err }

func (s *slowShards) SnapshotSince(i int, _ int64) (*shard.Snapshot, bool) {
	if s.requestsLeft[i]--; s.requestsLeft[i] >= 0 {
		return nil, false
	}
	return &shard.Snapshot{}, false
}

func TestMetricsIncludeASlowShard(t *testing.T) {
	node := &slowShards{requestsLeft: []int{0, 10}}
	if err := awaitFirstSnapshots(t.Context(), node, 2); err != nil {
		t.Fatal(err)
	}
	if samples := (&shardSamples{node: node, shard: 1, clock: core.NewSystemClock()}); samples.newest() == nil {
		t.Error("the slow shard has no snapshot")
	}
	if err := awaitFirstSnapshots(t.Context(), &slowShards{[]int{10}, io.EOF}, 1); !errors.Is(err, io.EOF) {
		t.Errorf("waiting for a failed shard returns %v, want its error", err)
	}
}
