package group_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Expired groups are deleted with their offsets. Groups with members or recent commits are kept.
func TestOffsetsRetention(t *testing.T) {
	n := shardtest.New(t, 3, func(o *port.Options) { o.OffsetsRetention = time.Hour })
	topic := n.Create("orders", 6)
	n.Groups()
	var live *proto.JoinGroupResponse
	for _, g := range []string{"dead", "live", "busy"} {
		a := n.Join(g, "m", "", "orders")
		for i := range topic.Partitions {
			n.One(n.ProduceRequest(topic.Partitions[i].ID,
				shardtest.BatchSpec{Records: 2, Value: 5, Producer: -1}))
			n.Own(topic.Partitions[i].ID, g, a.MemberEpoch+100)
			n.MustCommittedOffset(topic.Partitions[i].ID,
				mail.CommittedOffset{Op: mail.OffsetCommit, Group: g, Owner: a.MemberEpoch + 100,
					Offset: 1})
		}
		if g == "live" {
			live = a
			continue
		}
		if r := n.One(n.GroupRequest(g, &proto.LeaveGroupRequest{Group: g, MemberID: "m",
			MemberEpoch: a.MemberEpoch})); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	for range 800 {
		n.Clock.Advance(5 * time.Second)
		if _, err := n.Heartbeat("live", "m", live.MemberEpoch, live.Assignment.Version); err != nil {
			t.Fatal(err)
		}
		if n.Clock.Wall-shardtest.Start.UnixNano() > int64(50*time.Minute) &&
			n.Clock.Wall-shardtest.Start.UnixNano() < int64(51*time.Minute) {
			n.Own(topic.Partitions[0].ID, "busy", 500)
			n.MustCommittedOffset(topic.Partitions[0].ID,
				mail.CommittedOffset{Op: mail.OffsetCommit, Group: "busy", Owner: 500, Offset: 2})
		}
	}
	for g, want := range map[string]int64{"dead": -1, "live": 1, "busy": 1} {
		for i := range topic.Partitions {
			at := want
			if g == "busy" && i == 0 {
				at = 2
			}
			if s := n.MustCommittedOffset(topic.Partitions[i].ID, mail.CommittedOffset{Group: g}); s.Offset != at {
				t.Errorf("group %s, partition %d: %d is committed, want %d", g, i, s.Offset, at)
			}
		}
	}
	a := n.One(n.GroupRequest("dead", &proto.DescribeGroupRequest{Group: "dead"}))
	shardtest.WantCode(t, a.Err, proto.CodeUnknownGroup)
	if again := n.Join("dead", "m", "", "orders"); again.MemberEpoch < live.MemberEpoch {
		t.Log("another coordinator's floor") // floors are per coordinator
	}
}

// Changing the system clock does not make a group expire early, whether the broker is running or
// down at the time. The group still expires when its retention has really passed, and the broker
// logs that.
func TestClockChangeExpiresNoGroupEarly(t *testing.T) {
	var decoded bytes.Buffer
	n := shardtest.New(t, 2, func(o *port.Options) { o.OffsetsRetention = time.Hour })
	topic := n.Create("orders", 2)
	n.Groups()
	id := topic.Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Value: 5, Producer: -1}))
	a := n.Join("stopped", "m", "", "orders")
	n.Own(id, "stopped", a.MemberEpoch+100)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "stopped",
		Owner: a.MemberEpoch + 100, Offset: 1})
	if r := n.One(n.GroupRequest("stopped",
		&proto.LeaveGroupRequest{Group: "stopped", MemberID: "m",
			MemberEpoch: a.MemberEpoch})); r.Err != nil {
		t.Fatal(r.Err)
	}
	pass := func(minutes int) {
		for range minutes * 12 {
			n.Clock.Advance(5 * time.Second)
			n.RunUntilIdle()
		}
	}
	kept := func(when string) {
		t.Helper()
		if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "stopped"}); s.Offset != 1 {
			t.Fatalf("%s: %d is committed, want 1", when, s.Offset)
		}
	}
	pass(5)
	n.Clock.Wall += int64(30 * 24 * time.Hour)
	pass(5)
	kept("the clock is a month ahead")
	n.Clock.Wall -= int64(20 * 365 * 24 * time.Hour)
	pass(5)
	kept("the clock is years behind")
	n.Stop()
	n.Clock.Wall += int64(40 * 365 * 24 * time.Hour)
	n.Restart(n.Disks[0].Dir.FS)
	for _, m := range n.Machines {
		m.Options.OffsetsRetention = time.Hour
		m.Ports.Log = slog.New(slog.NewTextHandler(&decoded, nil))
	}
	pass(5)
	kept("the clock was set while the broker was down")
	if decoded.Len() > 0 {
		t.Errorf("the log says %s", decoded.String())
	}
	pass(60)
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "stopped"}); s.Offset != -1 {
		t.Fatalf("after its time %d is committed", s.Offset)
	}
	if !strings.Contains(decoded.String(), "deleted groups and their offsets") ||
		!strings.Contains(decoded.String(), "stopped") {
		t.Errorf("the log says %q of the group that was forgotten", decoded.String())
	}
}

// Deleted groups leave nothing in memory or in the state snapshot.
func TestManyGroupsAreCreatedAndExpire(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Groups()
	for i := range 300 {
		g := fmt.Sprint("group-", i)
		a := n.Join(g, "m", "", "orders")
		n.Own(id, g, a.Assignment.Topics[0].Partitions[0].OwnerEpoch)
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: g,
			Owner: a.Assignment.Topics[0].Partitions[0].OwnerEpoch, Offset: 3})
		for _, m := range []proto.Message{&proto.LeaveGroupRequest{Group: g, MemberID: "m",
			MemberEpoch: a.MemberEpoch}, &proto.DeleteGroupRequest{Group: g}} {
			if r := n.One(n.GroupRequest(g, m)); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
	check := func(when string) {
		t.Helper()
		m := n.Machines[0]
		of := append([]core.TopicPartition{{ID: id}},
			n.View.TopicByName(core.GroupsTopic).Partitions...)
		for _, at := range of {
			p := m.Parts(at.ID)
			if c := p.Coordinator; c != nil &&
				(len(c.ByName) != 0 || len(c.Dirty()) != 0 ||
					len(c.AppendState(nil)) != 9) {
				t.Fatalf("%s: a coordinator holds %d groups, a state of %d bytes", when,
					len(c.ByName), len(c.AppendState(nil)))
			}
			if p.Offsets != nil && (p.Offsets.Table.Groups() != 0 || p.Offsets.Table.Bytes() != 0) {
				t.Fatalf("%s: a partition knows %d groups", when, p.Offsets.Table.Groups())
			}
		}
	}
	check("before the power cut")
	n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	check("after it")
	a := n.Join("group-7", "m", "", "orders")
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "group-7"}); s.Offset != -1 || a.MemberEpoch < 2 {
		t.Fatalf("a group of an old name begins at %+v, under epoch %d", s, a.MemberEpoch)
	}
}

// A coordinator frees its memory after many groups are deleted.
func TestExpiredGroupsFreeTheirMemory(t *testing.T) {
	const groups = 5_000
	n := shardtest.New(t, 1)
	n.Groups()
	topic := n.View.TopicByName(core.GroupsTopic)
	c := n.Machines[0].Parts(topic.Partitions[0].ID).Coordinator
	for i := range groups {
		fence := mail.Request{Kind: mail.RequestGroup, Partition: c.Partition().ID, LeaderEpoch: -1,
			Body: &mail.GroupCommand{
				Message: &proto.FenceGroupRequest{Group: fmt.Sprint("group-", i)}, View: n.View}}
		n.Send(&fence)
	}
	n.RunUntilIdle()
	if len(c.ByName) != groups {
		t.Fatalf("%d groups", len(c.ByName))
	}
	for i := range groups {
		if i%group.DeletionsMax == 0 {
			n.RunUntilIdle()
		}
		request := mail.Request{Kind: mail.RequestGroup, Partition: c.Partition().ID,
			LeaderEpoch: -1,
			Body: &mail.GroupCommand{
				Message: &proto.DeleteGroupRequest{Group: fmt.Sprint("group-", i)}, View: n.View}}
		n.Send(&request)
	}
	n.RunUntilIdle()
	for _, a := range n.Responses() {
		if a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	if len(c.ByName) != 0 || c.Peak() > groups/4 || cap(c.Sorted()) > groups/4 ||
		cap(c.Dirty()) > groups/4 {
		t.Errorf("%d groups are left, and memory of %d, of %d names, of %d changes", len(c.ByName),
			c.Peak(), cap(c.Sorted()), cap(c.Dirty()))
	}
	for _, e := range c.Dirty()[:cap(c.Dirty())] {
		if e != nil {
			t.Fatal("a group that is gone is still held")
		}
	}
}

// An idle queue group is kept beyond offsets.retention until the jobs that it finished have been
// deleted from the topic. With retention.unfinished=keep, the group never expires. Without the
// group, nothing would stop retention from deleting the next job before it is processed.
func TestAQueueGroupDoesNotExpireWhileItsProgressIsNeeded(t *testing.T) {
	for _, c := range []struct {
		unfinished string
		acked      int64 // of 5 jobs
		outlives   bool  // the topic's retention
	}{{"keep", 5, true}, {"keep", 0, true}, {"delete", 5, false}, {"delete", 3, false}} {
		n := shardtest.New(t, 2, func(o *port.Options) { o.OffsetsRetention = time.Minute })
		id := n.Create("jobs", 1, "retention.ms", "20m", "retention.unfinished",
			c.unfinished).Partitions[0].ID
		shardtest.ProduceN(n, id, 1, 5, 10)
		n.Groups()
		member, err := joinQueue(n, "g", "m1", "jobs")
		if err != nil {
			t.Fatal(err)
		}
		w := n.Worker(id, 1)
		if w.Lease(0); c.acked > 0 {
			w.Credit(uint32(c.acked))
			w.Ack(1, 0, c.acked)
		}
		w.Disconnect()
		if a := n.One(n.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: "m1",
			MemberEpoch: member.MemberEpoch})); a.Err != nil {
			t.Fatal(a.Err)
		}
		for _, want := range []bool{true, c.outlives} {
			for range 15 * 12 {
				n.Clock.Advance(5 * time.Second)
				n.RunUntilIdle()
			}
			if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); (s.Offset >= 0) != want {
				t.Errorf("%+v: the group's offset is %d, want it kept: %v (the log starts at %d)",
					c, s.Offset, want, s.LogStartOffset)
			}
		}
	}
}
