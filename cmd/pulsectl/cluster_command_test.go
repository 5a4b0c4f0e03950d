package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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

func TestAStalledMoveNamesItsPossibleCause(t *testing.T) {
	alerts := func() []alert.Finding {
		return []alert.Finding{{Alert: "GroupStopped", Summary: "unrelated"}, {Alert: "DiskUnreadable", Summary: "reads fail"}}
	}
	var stall stalledMoves
	for i, step := range []struct {
		bytes uint64
		want  string
	}{{9, ""}, {8, ""}, {8, "; possible cause: reads fail (see pulsectl health)"}, {7, ""}} {
		if got := stall.reason(time.Unix(int64(i)*10, 0), step.bytes, alerts); got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestClusterHealthNamesAHungDisk(t *testing.T) {
	calls := 0
	alerts := func() []alert.Finding {
		calls++
		return []alert.Finding{{Alert: "GroupStopped", Subject: "g"}, {Alert: "DiskStalled", Subject: "3"}}
	}
	var disks hungDisks
	const named = "the disk of node 3 is not completing reads or writes (see pulsectl health)"
	for lagging, want := range []string{"", named, named} {
		h := operate.ClusterHealth{ClusterInfo: operate.ClusterInfo{Nodes: 3, Up: 3, UnderReplicated: lagging}}
		if disks.explain(&h, time.Unix(0, 0), alerts); strings.Join(h.Problems, "") != want {
			t.Errorf("%d partitions lag: got %q, want %q", lagging, h.Problems, want)
		}
	}
	if calls != 1 {
		t.Errorf("collected the alerts %d times, want once", calls)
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

func TestBalanceExplainsAnEmptyPlan(t *testing.T) {
	for want, d := range map[string]pulsemq.ClusterDescription{
		"don't fit":                        {Blocked: make([]pulsemq.BlockedMove, 1)},
		"no move would":                    {Nodes: []pulsemq.Node{{ID: 1, Up: true, Connected: true}}},
		"every node has a replica":         {Nodes: []pulsemq.Node{{ID: 1, Up: true, Connected: true, Replicas: 1}}},
		"node 1 (down) gets no replicas":   {Nodes: []pulsemq.Node{{ID: 1}}},
		"node 1 (up,slow) gets no leaders": {Nodes: []pulsemq.Node{{ID: 1, Address: "mq1:9090", Up: true, Connected: true, Slow: true}}},
	} {
		c := &operate.ClusterState{ClusterDescription: d, Partitions: make([]pulsemq.PartitionReplicas, 1)}
		if got := whyNoBalancing(c); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
