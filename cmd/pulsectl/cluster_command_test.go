package main

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// A replica that is being filled counts with what it lacks, one that has not begun with all.
func TestProgressOfAMove(t *testing.T) {
	c := &operate.ClusterState{
		Partitions: []pulsemq.PartitionReplicas{{Topic: "t", SizeBytes: 100e6,
			Followers: []pulsemq.Follower{{Node: 2, LagBytes: 20e6}}}}}
	c.Moves = []pulsemq.Move{{Topic: "t", Replicas: []uint32{1}, NextReplicas: []uint32{1, 2, 3}},
		{Topic: "other"}}
	moves, bytes := c.MovesLeft(replicasCommand("t", 3).concerns)
	got := movesLeft(len(moves), bytes, 80e6, 8*time.Second)
	if want := "1 move, 120.0 MB to copy at 10.0 MB/s, about 12s left"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// A node that has not applied a move yet reports the old replicas, as if the move were canceled.
func TestCommandThatBrieflyLooksFailedSucceeds(t *testing.T) {
	client := processtest.Start(t).Connect()
	looks := 0
	command := &clusterCommand{outcome: func(*operate.ClusterState) (string, error) {
		if looks++; looks < 3 {
			return "", errors.New("canceled")
		}
		return "done", nil
	}}
	s := &session{err: newConsole(io.Discard), timeout: time.Minute}
	if result, err := s.await(t.Context(), client.Admin(), command); result != "done" || err != nil {
		t.Errorf("got %q, %v; want done", result, err)
	}
}
