package shard_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestSnapshotContinuesWhileTopicsChange(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("a", 2)
	n.Create("b", 2)
	n.SlowCPU()
	m := n.Machines[0]
	builder := m.BeginSnapshot()
	if builder.Continue(m.BeginSlice(port.BackgroundSlice)) != nil {
		t.Fatal("the snapshot ignored the end of its slice")
	}
	n.Admin(&proto.DeleteTopicRequest{Name: "a"})
	n.Create("c", 1)
	var got []string
	for _, p := range builder.Continue(port.TimeSlice{}).Partitions {
		got = append(got, fmt.Sprint(p.Topic, p.Number))
	}
	if want := []string{"a0", "b0", "b1", "c0"}; !slices.Equal(got, want) {
		t.Errorf("the snapshot has the partitions %v, want %v", got, want)
	}
}

func TestACountInSlicesIncludesGrowthInPartitionsThatItPassed(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(64<<20, nil))
	first, m := n.Create("t", 50).Partitions[0].ID, n.Machines[0]
	produceAs(n, first, 1, 0)
	one := stateOf(n).ProducerMemory
	n.SlowCPU()
	m.TrackMemory()
	n.Clock.Advance(2 * time.Second)
	if n.Turn(); m.CountVisits() != 1 || !m.Busy() {
		t.Fatalf("a slice visited %d replicas, want 1 and a busy shard", m.CountVisits())
	}
	produceAs(n, first, 2, 0)
	if got := m.Ledger.Used(ledger.Producers); m.CountVisits() != 50 || got != 2*one {
		t.Errorf("the count found %d bytes in %d replicas, want %d in 50", got, m.CountVisits(), 2*one)
	}
}

func TestPartitionsAreCreatedInSlices(t *testing.T) {
	n := shardtest.New(t, 1)
	n.SlowCPU()
	n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{Name: "t", Partitions: 20}})
	var counts []int
	for range 100 {
		n.Turn()
		counts = append(counts, len(n.Machines[0].Snapshot().Partitions))
	}
	if counts = slices.Compact(counts); len(counts) < 20 {
		t.Errorf("the number of partitions grew in the steps %v, want one at a time", counts)
	}
}

func TestWaitingFetchesAreServedInSlices(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("t", 5).Partitions
	for _, p := range partitions {
		fetch := n.FetchRequest(p.ID, 0)
		fetch.BytesMin, fetch.Wait = 1, int64(10*time.Second)
		n.Ask(fetch)
	}
	n.SlowCPU()
	for _, p := range partitions {
		n.Send(new(n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Producer: 1})))
	}
	turns := 0
	for range 50 {
		if n.Turn(); slices.ContainsFunc(n.Responses(), func(r mail.Response) bool { return r.Batches != nil }) {
			turns++
		}
	}
	if turns != len(partitions) {
		t.Errorf("%d fetches were served in %d turns, want one in each", len(partitions), turns)
	}
}

// produceIDs sends messages with the IDs in [from, to).
func produceIDs(n *shardtest.Node, partition core.PartitionID, from, to int) {
	ids := make([]proto.Attributes, to-from)
	for i := range ids {
		ids[i].ID = fmt.Append(nil, from+i)
	}
	for batch := range slices.Chunk(ids, 500) {
		if a := n.ProduceAttributes(partition, batch...); a.Err != nil {
			n.T.Fatal(a.Err)
		}
	}
}

func TestIDsExpireInSlices(t *testing.T) {
	n := shardtest.New(t, 1)
	produceIDs(n, n.Create("t", 1, "dedup.window.ms", "1m").Partitions[0].ID, 0, 5000)
	n.SlowCPU()
	n.Clock.Advance(2 * time.Minute)
	left := func() int { return n.Machines[0].Snapshot().Partitions[0].IDs }
	if n.Turn(); left() < 4000 {
		t.Errorf("one turn removed %d IDs", 5000-left())
	}
	if n.RunUntilIdle(); left() != 0 {
		t.Errorf("%d expired IDs are left", left())
	}
}

func TestAWorkerEncodesALargeState(t *testing.T) {
	const ids = 8000
	n := shardtest.New(t, 1)
	id, m := n.Create("t", 1, "dedup.window.ms", "1m").Partitions[0].ID, n.Machines[0]
	if produceAs(n, id, 1, 0); m.FrozenState(id) != nil {
		t.Error("a small state was left to a worker")
	}
	produceIDs(n, id, 0, ids)
	encode, want := m.FrozenState(id), m.CommittedState(id)
	n.Clock.Advance(2 * time.Minute)
	produceAs(n, id, 2, 0)
	produceIDs(n, id, ids, 2*ids)
	if encode == nil || !bytes.Equal(encode(nil), want) {
		t.Error("the frozen state differs from the state at that time")
	}
	n.Stop()
	n.Restart(n.Disks[0].Dir.FS)
	if got := n.Machines[0].Snapshot().Partitions[0].IDs; got != ids {
		t.Errorf("a restart restored %d IDs, want %d", got, ids)
	}
}

func TestStateIsEvictedInSlices(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	partitions, m := n.Create("t", 8).Partitions, n.Machines[0]
	fillState(n, func(i int) *proto.Error { return produceAs(n, partitions[i%8].ID, 1+i, 0).Err })
	n.SlowCPU()
	n.Clock.Advance(6 * time.Minute)
	m.Ledger.Reject(stateBytes / 3)
	emptied := 0
	for more := true; more; more = m.Busy() {
		n.Turn()
		before := emptied
		emptied = len(slices.DeleteFunc(m.Snapshot().Partitions, func(p shard.PartitionSnapshot) bool { return p.Producers > 0 }))
		if emptied > before+1 {
			t.Fatalf("one turn evicted from %d partitions, want 1", emptied-before)
		}
	}
	if room := m.Ledger.Room(ledger.Producers); emptied < 2 || emptied == len(partitions) || room < stateBytes/3 {
		t.Errorf("emptying %d partitions made room for %d bytes, want some partitions and %d bytes", emptied, room, stateBytes/3)
	}
}
