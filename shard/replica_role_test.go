package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestNewLeadersCopyTheirStateInSlices(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("a single broker has no elections")
	}
	const partitions = 20
	m := n.Machines[0]
	n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{Name: "t", Partitions: partitions}})
	for turn := 0; turn < 100 && len(m.Snapshot().Partitions) < partitions; turn++ {
		n.Turn()
	}
	n.SlowCPU()
	started := 0
	for range 100 {
		before := len(m.Partitions())
		n.Turn()
		more := len(m.Partitions()) - before
		if started += more; more > 2 {
			t.Fatalf("%d leaders started in a turn, want one in each of its two slices", more)
		}
	}
	if started != partitions {
		t.Errorf("%d leaders started, want %d", started, partitions)
	}
}
