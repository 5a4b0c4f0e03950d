package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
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

// commitResult records how a wait for a commit ended.
type commitResult struct {
	committed bool
	err       *proto.Error
}

func (r *commitResult) Committed()              { r.committed = true }
func (r *commitResult) Failed(err *proto.Error) { r.err = err }

// A delivery holds its memory until its lease is committed or fails.
func TestShutdownFailsEverythingThatWaitsForAQuorum(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster waits for a quorum")
	}
	id := n.Create("t", 1).Partitions[0].ID
	p, result := n.Owner(id).Parts(id), &commitResult{}
	p.Commits.Wait(p.Replica.LastIndex()+100, port.CommitDurable, result) // no quorum will reach this index
	if n.Stop(); result.committed || result.err != port.ErrDeposed {
		t.Errorf("the wait ended with %+v, want %v", result, port.ErrDeposed)
	}
}
