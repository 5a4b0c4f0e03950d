package group_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// coordinatorOf returns a group's coordinator.
func coordinatorOf(n *shardtest.Node, group string) *group.Coordinator {
	r := n.GroupRequest(group, &proto.DescribeGroupRequest{Group: group})
	return n.Owner(r.Partition).Parts(r.Partition).Coordinator
}

// Joins are rejected, with the limit and advice, before the groups' records outgrow a frame or a
// state file. Deleting groups frees their space.
func TestGroupsAreBoundedByBytes(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Groups()
	namesOf := func(member int) (names []string) { // members that list the same names would share them
		for i := range 100 {
			names = append(names, fmt.Sprintf("%0*d", core.TopicNameBytesMax, 100*member+i))
		}
		return names
	}
	join := func(name string, member int) *proto.Error {
		return n.One(n.GroupRequest(name, &proto.JoinGroupRequest{
			Group: name, MemberID: fmt.Sprint("member-", member),
			ClientName:       strings.Repeat("c", 255),
			SessionTimeoutMs: 1_800_000, RebalanceTimeoutMs: 1_800_000, Topics: namesOf(member),
		})).Err
	}
	fill := func(c *group.Coordinator, name string) {
		e, err := c.Wanted(name, group.Stream)
		if err != nil {
			t.Fatal(err)
		}
		c.Allow(e)
		for member := range 30 {
			j := &group.JoinParams{ID: fmt.Sprint("first-", member), Client: "c",
				SessionTimeout: int64(time.Hour), RebalanceTimeout: int64(time.Hour), Names: namesOf(member)}
			if _, err := e.Join(j, n.View, n.Clock.Monotonic()); err != nil {
				break
			}
		}
		c.Changed(e)
		n.RunUntilIdle()
	}
	// Groups of maximum size on one coordinator.
	var groups []string
	var c *group.Coordinator
	for i := 0; c == nil || c.Weight() < core.GroupsBytesMax-core.GroupRecordBytesMax; i++ {
		name := fmt.Sprint("group-", i)
		if c != nil && coordinatorOf(n, name) != c {
			continue
		}
		groups = append(groups, name)
		c = coordinatorOf(n, name)
		if len(groups) > 1 {
			fill(c, name) // in one turn
			continue
		}
		for member := 0; ; member++ { // one by one
			if err := join(name, member); err != nil {
				shardtest.WantCode(t, err, proto.CodeGroupFull)
				break
			}
		}
	}
	var err *proto.Error
	for i := 0; err == nil; i++ {
		if name := fmt.Sprint("small-", i); coordinatorOf(n, name) == c {
			err = join(name, 0)
		}
	}
	shardtest.WantCode(t, err, proto.CodeGroupFull)
	if err.Limit == 0 || err.Limit > core.GroupRecordBytesMax ||
		!strings.Contains(err.Text, "delete unused groups") {
		t.Fatalf("refused with limit %d: %s", err.Limit, err.Text)
	}
	if size := len(c.AppendState(nil)); size > core.GroupsBytesMax || size < core.GroupsBytesMax*3/4 ||
		c.Weight() > core.GroupsBytesMax {
		t.Fatalf("a state of %d bytes, weight %d", size, c.Weight())
	}
	before, count := c.Weight(), len(c.ByName)
	n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if c = coordinatorOf(n, groups[0]); c.Weight() != before || len(c.ByName) != count ||
		len(c.Sorted()) != count {
		t.Fatalf("after the power cut %d groups of weight %d, before %d of %d", len(c.ByName),
			c.Weight(), count, before)
	}
	if a := n.One(n.GroupRequest(groups[0],
		&proto.FenceGroupRequest{Group: groups[0], Force: true})); a.Err != nil {
		t.Fatal(a.Err)
	}
	if a := n.One(n.GroupRequest(groups[0],
		&proto.DeleteGroupRequest{Group: groups[0]})); a.Err != nil {
		t.Fatal(a.Err)
	}
	if err := join(groups[0], 0); err != nil {
		t.Errorf("in the room of a group that is gone: %v", err)
	}
}

// A partition's offset state is bounded, counting pending writes. Existing groups can still commit.
func TestOffsetsAreBoundedByBytes(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	metadata := strings.Repeat("m", core.OffsetMetadataBytesMax)
	rejected := 0
	for i := 0; rejected == 0; i++ {
		for k := range 2000 {
			r := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
				Body: &mail.CommittedOffset{
					Op: mail.OffsetSeek, Group: fmt.Sprintf("group-%d-%d", i, k), Owner: 1,
					Offset:   3,
					Metadata: metadata,
				}}
			n.Send(&r)
		}
		n.RunUntilIdle()
		for _, a := range n.Responses() {
			if a.Err != nil {
				shardtest.WantCode(t, a.Err, proto.CodeGroupFull)
				rejected++
			}
		}
	}
	cs := n.Machines[0].Parts(id).Offsets
	if cs.Table.Bytes() > core.StateFrameBytesMax || cs.Growth != 0 || cs.Writes != 0 {
		t.Fatalf("the table holds %d bytes, %d are expected of %d that wait", cs.Table.Bytes(),
			cs.Growth, cs.Writes)
	}
	commit := mail.CommittedOffset{Op: mail.OffsetCommit, Group: "group-0-0", Owner: 1, Offset: 5,
		Metadata: metadata}
	if s := n.MustCommittedOffset(id, commit); s.Offset != 5 {
		t.Fatalf("who is in cannot go on: %+v", s)
	}
	_ = n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "group-0-0", Owner: 2})
	n.Clock.Advance(time.Second)
}

// members returns a group's members according to DESCRIBE_GROUP.
func members(n *shardtest.Node, group string) (ids []string) {
	n.T.Helper()
	a := n.One(n.GroupRequest(group, &proto.DescribeGroupRequest{Group: group}))
	if a.Err != nil {
		shardtest.WantCode(n.T, a.Err, proto.CodeUnknownGroup)
		return nil
	}
	for _, m := range a.Body.(*proto.DescribeGroupResponse).Members {
		ids = append(ids, m.MemberID)
	}
	return ids
}

func TestChangesShareAWriteWhileARecordIsInFlight(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 4)
	n.Groups()
	n.Join("g", "first", "", "orders")
	replica := &coordinatorOf(n, "g").Partition().Replica
	before := replica.LastIndex()
	n.Held = true
	for i := range 10 {
		n.Send(new(n.GroupRequest("g", nativeJoin(fmt.Sprint(i)))))
		n.Turn()
	}
	expect(t, "responses while the disk is stalled", len(n.Responses()), 0)
	n.Held = false
	n.RunUntilIdle()
	expect(t, "responses", len(n.Responses()), 10)
	expect(t, "records", replica.LastIndex()-before, 2)
	shardtest.PowerLoss(n)
	expect(t, "members after a power loss", len(members(n, "g")), 11)
}

// After a failed write, the groups revert to the state in the log, and their members keep their
// sessions.
func TestLostGroupChangeIsNeverVisible(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n := shardtest.NewWithStore(t, segment.Options{FlushBytes: 1})
	n.Create("orders", 4)
	n.Groups()
	a := n.Join("g", "a", "", "orders")
	// A group has one record in flight, so it takes a second group for a frame to wait behind another.
	groups := []string{"g", "h"}
	for coordinatorOf(n, groups[1]) != coordinatorOf(n, "g") {
		groups[1] += "h"
	}
	n.Join(groups[1], "b", "", "orders")
	stored, lost := []string{"a", "b"}, 0
	for round := 0; lost == 0; round++ {
		if round == 20 {
			t.Fatal("no join was lost")
		}
		n.Clock.Advance(100 * time.Millisecond)
		n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: 1})
		names := map[uint64]string{}
		for i := range 12 { // a slow disk, so that frames wait for the journal when the write fails
			name := fmt.Sprintf("member-%02d-%02d", round, i)
			r := n.GroupRequest(groups[i%2], &proto.JoinGroupRequest{Group: groups[i%2], MemberID: name,
				SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000, Topics: []string{"orders"}})
			n.Send(&r)
			names[r.ID], n.Held = name, i%3 != 2
			n.Turn()
		}
		n.RunUntilIdle()
		for _, response := range n.Responses() {
			if response.Err == nil {
				stored = append(stored, names[response.ID])
			} else {
				shardtest.WantCode(t, response.Err, proto.CodeStorageError)
				lost++
			}
			delete(names, response.ID)
		}
		if len(names) > 0 {
			t.Fatalf("these joins got no response: %v", names)
		}
	}
	got := append(members(n, groups[0]), members(n, groups[1])...)
	slices.Sort(got)
	if slices.Sort(stored); !slices.Equal(got, stored) {
		t.Errorf("the groups have %v, want %v", got, stored)
	}
	if _, err := n.Heartbeat("g", "a", a.MemberEpoch, a.Assignment.Version); err != nil {
		t.Errorf("a member's heartbeat fails after the lost write: %v", err)
	}
}

// Responses to members stay valid after a power loss, even if segment writes fail in between.
func TestGroupsSurviveSegmentFailures(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n := shardtest.New(t, 1)
	n.Store = segment.Options{StateBytes: 64 << 10, FlushBytes: 4 << 10}
	n.Crash(1, mem.CrashOptions{})
	n.Create("orders", 4)
	n.Groups()
	var acked []string
	hits := 0
	for i := range 60 {
		var fault *mem.Fault
		if i%10 == 5 {
			kind := []core.DiskOpKind{core.DiskSync, core.DiskWrite}[i/10%2]
			fault = n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: kind, Path: "topics/*", Count: 1})
		}
		member := fmt.Sprintf("member-%03d", i)
		r := n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", MemberID: member,
			ClientName: strings.Repeat("c", 200), SessionTimeoutMs: 1_800_000,
			RebalanceTimeoutMs: 1_800_000, Topics: []string{"orders"}})
		n.Send(&r)
		for range 4 {
			n.RunUntilIdle()
			n.Clock.Advance(500 * time.Millisecond)
		}
		for _, a := range n.Responses() {
			if a.Err == nil {
				acked = append(acked, member)
			} else {
				shardtest.WantCode(t, a.Err, proto.CodeStorageError)
			}
		}
		if fault != nil {
			hits += fault.Hits()
		}
	}
	if hits == 0 {
		t.Error("no fault was met")
	}
	if got := members(n, "g"); !slices.Equal(got, acked) {
		t.Errorf("the group has %v, told were %v", got, acked)
	}
	n.Crash(2, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if got := members(n, "g"); !slices.Equal(got, acked) {
		t.Errorf("after the power cut the group has %v, told were %v", got, acked)
	}
}

// Topic scans are rate limited, and every group eventually finds its topics.
func TestTopicScansAreRateLimited(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Groups()
	c := coordinatorOf(n, "g")
	n.Clock.Advance(time.Hour)
	n.RunUntilIdle()
	if !c.MayLook() || *c.Looks() != group.LooksPerSecond {
		t.Fatalf("after an hour %d looks are allowed, want one second's: %d", *c.Looks(),
			group.LooksPerSecond)
	}
	*c.Looks() -= 3 * group.LooksPerSecond
	for i := range 30 {
		if may := c.MayLook(); may != (i > 20) {
			t.Fatalf("after %d tenths of a second: %v, with %d left", i, may, *c.Looks())
		}
		n.Clock.Advance(100 * time.Millisecond)
		n.RunUntilIdle()
	}
}

// The periodic sweep for expired groups checks a few at a time, and eventually reaches all of them.
func TestSweepVisitsAllGroups(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.OffsetsRetention = time.Hour })
	n.Groups()
	c := coordinatorOf(n, "g")
	for i := range 3*group.SweepMax/2 + 7 {
		c.Add(group.New(fmt.Sprint("group-", i), group.Stream, 0, c.StampMillis()))
	}
	for i := 0; len(c.ByName) > 0; i++ {
		if i == 3000 {
			t.Fatalf("%d groups are left", len(c.ByName))
		}
		n.Clock.Advance(2 * time.Second)
		n.RunUntilIdle()
	}
	if c.Weight() != 0 || len(c.Sorted()) != 0 {
		t.Errorf("weight %d, %d names are left", c.Weight(), len(c.Sorted()))
	}
}
