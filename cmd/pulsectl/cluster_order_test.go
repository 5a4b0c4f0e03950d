package main

import (
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A replica that is being filled counts with what it lacks, one that has not begun with all.
func TestProgressOfAMove(t *testing.T) {
	c := &clusterState{places: map[partitionName]int{{"t", 0}: 0},
		partitions: []pulsemq.PartitionReplicas{{SizeBytes: 100e6,
			Followers: []pulsemq.Follower{{Node: 2, LagBytes: 20e6}}}}}
	c.Moves = []pulsemq.Move{{Topic: "t", Replicas: []uint32{1}, NextReplicas: []uint32{1, 2, 3}},
		{Topic: "other"}}
	moves, bytes := replicasOrder("t", 3).left(c)
	got := movesLeft(len(moves), bytes, 80e6, 8*time.Second)
	if want := "1 move, 120.0 MB to copy at 10.0 MB/s, about 12s left"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
