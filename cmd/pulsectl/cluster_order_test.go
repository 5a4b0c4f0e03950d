package main

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A replica that is being filled counts with what it lacks, one that has not begun with all.
func TestProgressOfAMove(t *testing.T) {
	c := &operate.ClusterState{
		Partitions: []pulsemq.PartitionReplicas{{Topic: "t", SizeBytes: 100e6,
			Followers: []pulsemq.Follower{{Node: 2, LagBytes: 20e6}}}}}
	c.Moves = []pulsemq.Move{{Topic: "t", Replicas: []uint32{1}, NextReplicas: []uint32{1, 2, 3}},
		{Topic: "other"}}
	moves, bytes := c.MovesLeft(replicasOrder("t", 3).concerns)
	got := movesLeft(len(moves), bytes, 80e6, 8*time.Second)
	if want := "1 move, 120.0 MB to copy at 10.0 MB/s, about 12s left"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
