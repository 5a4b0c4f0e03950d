package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Commits that are out of range or move backward are rejected or have no effect.
func TestCommitBounds(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 1)
	id := topic.Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	commit := func(offset int64) (*mail.CommittedOffsetState, *proto.Error) {
		return n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 4,
			Offset: offset})
	}
	n.Own(id, "g", 4)
	_, err := commit(11)
	shardtest.WantCode(t, err, proto.CodeOffsetOutOfRange)
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 4,
		Offset: 7}); s.Offset != 7 {
		t.Fatalf("committed %+v", s)
	}
	if s, err := commit(5); err != nil || s.Offset != 7 {
		t.Fatalf("an older commit after a newer one: %+v, %v", s, err)
	}
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 8}); a.Err != nil {
		t.Fatal(a.Err)
	}
	_, err = commit(7)
	shardtest.WantCode(t, err, proto.CodeOffsetOutOfRange)
	s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 6})
	if s.Offset != 7 || s.Err == nil || s.Err.Code != proto.CodeOffsetOutOfRange ||
		s.Err.Offsets.Earliest != 8 || s.Err.Offsets.Latest != 10 {
		t.Fatalf("taken over below the log start: %+v, %v", s, s.Err)
	}
	_, err = n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 6, Offset: 8})
	shardtest.WantCode(t, err, proto.CodeStaleEpoch)
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 9,
		Offset: 8}); s.Offset != 8 {
		t.Fatalf("sought: %+v", s)
	}
}

// A client resends a seek if the response is lost. The retry succeeds, whether or not the first
// request is durable yet, unless the offset or its owner has changed.
func TestSeekCanBeRetried(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Groups()
	n.Join("g", "m", "", "orders") // otherwise the offset is deleted again
	seek := mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 100, Offset: 3}
	other := seek
	other.Offset = 4
	for i, c := range []*mail.CommittedOffset{&seek, &seek, &other} {
		n.Send(&mail.Request{Kind: mail.RequestGroupOffset, ID: uint64(i), Partition: id, LeaderEpoch: -1,
			Body: c})
	}
	n.RunUntilIdle()
	responses := n.Responses()
	if len(responses) != 3 || responses[0].Err != nil || responses[1].Err != nil || responses[1].Offset != 3 {
		t.Fatalf("got %+v, want three responses, and offset 3 in the first two", responses)
	}
	shardtest.WantCode(t, responses[2].Err, proto.CodeStaleEpoch)

	shardtest.PowerLoss(n)
	if s := n.MustCommittedOffset(id, seek); s.Offset != 3 {
		t.Fatalf("the retry returned offset %d, want 3", s.Offset)
	}
	_, err := n.CommittedOffset(id, other)
	shardtest.WantCode(t, err, proto.CodeStaleEpoch)
	n.Own(id, "g", 101)
	_, err = n.CommittedOffset(id, seek)
	shardtest.WantCode(t, err, proto.CodeStaleEpoch)
}

// The commits of one turn are written in one frame.
func TestCommitsInOneTurnShareAFrame(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	for i := range 50 {
		n.Own(id, fmt.Sprint("g", i), 1)
	}
	before := n.Machines[0].Snapshot().OffsetFrames
	for i := range 50 {
		r := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: fmt.Sprint("g", i), Owner: 1,
				Offset: 3}}
		n.Send(&r)
	}
	n.RunUntilIdle()
	if a := n.Responses(); len(a) != 50 {
		t.Fatalf("%d answers", len(a))
	}
	if frames := n.Machines[0].Snapshot().OffsetFrames - before; frames != 1 {
		t.Errorf("50 commits took %d frames", frames)
	}
}

// A commit at or below the committed offset writes no log entry. If the topic's durability was
// raised to sync since the earlier commit, the response waits until that commit is durable.
func TestCommittingTheSameOffsetWritesNothing(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 1, "durability", "batch", "flush.ms", "60000")
	id := topic.Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Own(id, "g", 1)
	wrote := func(what string, want uint64, c mail.CommittedOffset, offset int64) {
		t.Helper()
		before := n.Machines[0].Snapshot().OffsetFrames
		c.Op, c.Group, c.Owner = mail.OffsetCommit, "g", 1
		if s := n.MustCommittedOffset(id, c); s.Offset != offset {
			t.Errorf("%s: committed is %d", what, s.Offset)
		}
		if frames := n.Machines[0].Snapshot().OffsetFrames - before; frames != want {
			t.Errorf("%s took %d frames", what, frames)
		}
	}
	wrote("a commit", 1, mail.CommittedOffset{Offset: 3}, 3)
	wrote("the same again", 0, mail.CommittedOffset{Offset: 3}, 3)
	wrote("an older one", 0, mail.CommittedOffset{Offset: 2}, 3)
	wrote("other metadata", 1, mail.CommittedOffset{Offset: 3, Metadata: "m"}, 3)
	raised := *topic
	raised.Config.Durability = core.DurabilitySync
	p := n.Machines[0].Parts(id)
	n.Configure(id, &raised)
	again := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 3, Metadata: "m"}}
	n.Machines[0].Receive(&again)
	if p.Offsets.Durable() || p.Offsets.Writes != 1 {
		t.Error("a repetition is answered before what it repeats is durable")
	}
	n.RunUntilIdle()
	n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Offset != 3 || s.Metadata != "m" {
		t.Errorf("after the power cut the table holds %+v", s)
	}
}

// Committed offsets survive the deletion of every segment that held their frames, because state
// files include them.
func TestCommittedOffsetsOutliveTheirSegments(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Store = segment.Options{StateBytes: 256 << 10, RetainNanos: 1, FlushBytes: 64 << 10}
	n.Crash(1, mem.CrashOptions{})
	id := n.Create("orders", 1, "retention.bytes", "1MiB", "segment.bytes", "2MiB").Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Own(id, "g", 4)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 4, Offset: 5,
		Metadata: "m"})
	p := n.Machines[0].Parts(id)
	for i := 0; p.Replica.LogStartOffset() < 20; i++ {
		if i == 400 {
			t.Fatal("retention removes nothing")
		}
		n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5000, Producer: -1}))
		n.Clock.Advance(time.Second)
	}
	n.Crash(2, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Offset != 5 || s.Owner != 4 ||
		s.Metadata != "m" {
		t.Fatalf("after its segments have gone: %+v", s)
	}
}

// A commit that follows a failed write is lost too, gets an error, and can be retried.
func TestCommitAfterAFailedWrite(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	for _, durability := range []string{"sync", "batch"} {
		t.Run(durability, func(t *testing.T) {
			n := shardtest.New(t, 1)
			id := n.Create("t", 1, "durability", durability).Partitions[0].ID
			big := 700 << 10 // too large for the journal
			n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Value: 5, Producer: -1}))
			n.Own(id, "g", 1)
			n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 1})
			n.Clock.Advance(time.Second)
			n.RunUntilIdle()
			fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*",
				Count: 1})
			produce := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: big,
				Producer: -1})
			n.Send(&produce)
			commit := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
				Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 2}}
			n.Send(&commit)
			for range 5 {
				n.RunUntilIdle()
				n.Clock.Advance(time.Second)
			}
			if fault.Hits() == 0 {
				t.Fatal("the large batch caused no fsync of its segment, so no write failed")
			}
			failed := false
			for _, a := range n.Responses() {
				failed = failed || a.ID == commit.ID && a.Err != nil &&
					a.Err.Code == proto.CodeStorageError
			}
			if durability == "sync" && !failed {
				t.Error("the commit was acknowledged with the write before it lost")
			}
			want := int64(1)
			p := n.Machines[0].Parts(id)
			if p.Replica.LogEndOffset() > 2 {
				want = 2 // nothing was lost
			}
			if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Offset != want || s.Owner != 1 {
				t.Errorf("the table holds %+v, want offset %d and owner 1", s, want)
			}
			n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 2})
			n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); durability == "sync" &&
				s.Offset != 2 {
				t.Errorf("after the power cut: %+v", s)
			}
		})
	}
}

// A takeover gets its response only once it is durable, whatever the topic's durability.
func TestTakeoverIsDurableBeforeItsResponse(t *testing.T) {
	for _, durability := range []string{"sync", "batch", "none"} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, "durability", durability, "flush.ms", "60000").Partitions[0].ID
		n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Value: 5, Producer: -1}))
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 1})
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 1})
		// A commit must never change the owner, because commits are not fsynced. Otherwise the
		// takeover below would find its epoch already set and succeed without being durable.
		_, _ = n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 7, Offset: 1})
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 7})
		n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
			InFlight: mem.FateDrop})
		if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Owner != 7 || s.Offset != 1 {
			t.Errorf("%s: after the power cut the table holds %+v", durability, s)
		}
	}
}

// Only the current owner can commit, not a former owner, a non-owner or the owner from a deleted
// group. A recreated group starts empty, with higher epochs.
func TestOnlyTheOwnerCommits(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 1)
	id := topic.Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Groups()
	frames := n.Machines[0].Snapshot().OffsetFrames
	commit := func(epoch, offset int64) *proto.Error {
		_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: epoch,
			Offset: offset})
		return err
	}
	a := n.Join("g", "a", "", "orders")
	epoch := a.Assignment.Topics[0].Partitions[0].OwnerEpoch
	shardtest.WantCode(t, commit(epoch, 3), proto.CodeStaleEpoch)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: epoch})
	shardtest.WantCode(t, commit(epoch+1, 3), proto.CodeStaleEpoch)
	if err := commit(epoch, 3); err != nil {
		t.Fatal(err)
	}
	// A commit that was sent before the group's deletion reaches the log after it.
	for _, m := range []proto.Message{&proto.LeaveGroupRequest{Group: "g", MemberID: "a",
		MemberEpoch: a.MemberEpoch}, &proto.DeleteGroupRequest{Group: "g"}} {
		if r := n.One(n.GroupRequest("g", m)); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	shardtest.WantCode(t, commit(epoch, 7), proto.CodeStaleEpoch)
	cs := n.Machines[0].Parts(id).Offsets
	if cs.Table.Groups() != 0 || cs.Writes != 0 {
		t.Fatalf("after the deletion the partition knows %d groups, %d writes wait",
			cs.Table.Groups(), cs.Writes)
	}
	if wrote := n.Machines[0].Snapshot().OffsetFrames - frames; wrote != 3 {
		// take over, commit, delete
		t.Errorf("%d frames were written", wrote)
	}
	if again := n.Join("g", "a", "", "orders"); again.MemberEpoch <= epoch {
		t.Errorf("the new group begins under epoch %d, the old one had %d", again.MemberEpoch,
			epoch)
	}
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Offset != -1 || s.Owner != -1 {
		t.Errorf("the new group begins at %+v", s)
	}
}
