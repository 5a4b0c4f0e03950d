package shardtest

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// Admin sends a metadata request.
func (n *Node) Admin(body any) mail.Response {
	n.T.Helper()
	return n.One(mail.Request{Kind: mail.RequestAdmin, Body: body})
}

// Groups creates the internal topic for groups, as the first JOIN_GROUP does.
func (n *Node) Groups() {
	n.T.Helper()
	if a := n.Admin(&mail.CreateGroupsTopic{}); a.Err != nil {
		n.T.Fatal(a.Err)
	}
	if n.View.TopicByName(core.GroupsTopic) == nil {
		n.T.Fatal("the view does not show the groups' topic")
	}
}

// GroupRequest is a command for a group's coordinator.
func (n *Node) GroupRequest(group string, m proto.Message) mail.Request {
	topic := n.View.TopicByName(core.GroupsTopic)
	p := topic.Partitions[proto.PartitionForKey([]byte(group), uint32(len(topic.Partitions)))]
	return mail.Request{Kind: mail.RequestGroup, Partition: p.ID, LeaderEpoch: -1,
		Body: &mail.GroupCommand{Message: m, View: n.View, Host: "test"}}
}

// Join adds a member to a consumer group.
func (n *Node) Join(group, member, instance string, topics ...string) *proto.JoinGroupResponse {
	n.T.Helper()
	a := n.One(n.GroupRequest(group, &proto.JoinGroupRequest{
		Group: group, MemberID: member, InstanceID: instance, SessionTimeoutMs: 10_000,
		RebalanceTimeoutMs: 20_000, Topics: topics,
	}))
	if a.Err != nil {
		n.T.Fatal(a.Err)
	}
	return a.Body.(*proto.JoinGroupResponse)
}

// Heartbeat sends a heartbeat that does not wait.
func (n *Node) Heartbeat(group, member string, epoch, applied int64) (*proto.HeartbeatResponse,
	*proto.Error) {
	n.T.Helper()
	a := n.One(n.GroupRequest(group, &proto.HeartbeatRequest{Group: group, MemberID: member,
		MemberEpoch: epoch, Applied: applied}))
	if a.Err != nil {
		return nil, a.Err
	}
	return a.Body.(*proto.HeartbeatResponse), nil
}

// CommittedOffset asks a partition about the offset of a group.
func (n *Node) CommittedOffset(id core.PartitionID, c mail.CommittedOffset) (*mail.CommittedOffsetState, *proto.Error) {
	n.T.Helper()
	a := n.One(mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1, Body: &c})
	if a.Err != nil {
		return nil, a.Err
	}
	return a.Body.(*mail.CommittedOffsetState), nil
}

// MustCommittedOffset is like CommittedOffset, but fails the test on an error.
func (n *Node) MustCommittedOffset(id core.PartitionID, c mail.CommittedOffset) *mail.CommittedOffsetState {
	n.T.Helper()
	s, err := n.CommittedOffset(id, c)
	if err != nil {
		n.T.Fatal(err)
	}
	return s
}

// Own takes ownership of a partition for a group.
func (n *Node) Own(id core.PartitionID, group string, epoch int64) {
	n.T.Helper()
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: group, Owner: epoch})
}

// WantCode fails the test unless err has the given code.
func WantCode(t testing.TB, err *proto.Error, code proto.Code) {
	t.Helper()
	if err == nil || err.Code != code {
		t.Fatalf("got %v, want %v", err, code)
	}
}

// PowerLoss crashes the node and drops all data that is not durable. In a cluster, it then waits
// until the jobs that were leased before the crash can be delivered again. It returns how far the
// clock has advanced, which is 0 on a single broker.
func PowerLoss(n *Node) time.Duration {
	n.T.Helper()
	before := n.Clock.monotonic
	n.Crash(7, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if clustered {
		n.Clock.Advance(failoverWait)
		n.RunUntilIdle()
	}
	return time.Duration(n.Clock.monotonic - before)
}
