package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Missing or invalid timeouts are rejected with the allowed range.
func TestTimeoutsAreChecked(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Groups()
	for _, c := range []struct {
		session, rebalance uint32
		limit              uint64
	}{{0, 10_000, 500}, {10_000, 0, 500}, {1 << 31, 10_000, 1_800_000},
		{10_000, 1<<32 - 1, 3_600_000}, {499, 10_000, 500}} {
		a := n.One(n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", MemberID: "m",
			SessionTimeoutMs: c.session, RebalanceTimeoutMs: c.rebalance, Topics: []string{"t"}}))
		shardtest.WantCode(t, a.Err, proto.CodeInvalidTimeout)
		if a.Err.Limit != c.limit {
			t.Errorf("%+v: the limit is %d", c, a.Err.Limit)
		}
	}
}

// A member without heartbeats is removed after its session timeout, but not earlier, and not
// because the broker was paused.
func TestSessionTimeout(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 2)
	n.Groups()
	a := n.Join("g", "a", "", "orders")
	n.Clock.Advance(9900 * time.Millisecond)
	n.RunUntilIdle()
	if _, err := n.Heartbeat("g", "a", a.MemberEpoch, a.Assignment.Version); err != nil {
		t.Fatalf("before its time: %v", err)
	}
	n.Clock.Advance(time.Minute) // in one step, as if the broker was paused
	n.RunUntilIdle()
	if _, err := n.Heartbeat("g", "a", a.MemberEpoch, a.Assignment.Version); err != nil {
		t.Fatalf("after a pause of the broker: %v", err)
	}
	for range 25 {
		n.Clock.Advance(500 * time.Millisecond)
		n.RunUntilIdle()
	}
	_, err := n.Heartbeat("g", "a", a.MemberEpoch, a.Assignment.Version)
	shardtest.WantCode(t, err, proto.CodeUnknownMember)
}

// The coordinator holds a heartbeat until the member's assignment changes, and then responds with
// the new assignment.
func TestHeartbeatWaits(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 2)
	n.Groups()
	a := n.Join("g", "a", "", "orders")
	if got := n.Ask(n.GroupRequest("g",
		&proto.HeartbeatRequest{Group: "g", MemberID: "a", MemberEpoch: a.MemberEpoch,
			Applied: a.Assignment.Version, WaitMs: 60_000})); len(got) != 0 {
		t.Fatalf("answered at once: %+v", got)
	}
	got := n.Ask(n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", MemberID: "b",
		SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 20_000, Topics: []string{"orders"}}))
	revoking := 0
	for _, response := range got {
		if r, ok := response.Body.(*proto.HeartbeatResponse); ok && r.Assignment != nil &&
			len(partitionsOf(r.Assignment)) == 1 {
			revoking++
		}
	}
	if len(got) != 2 || revoking != 1 {
		t.Fatalf("the join gave %d answers, %d told the waiting member", len(got), revoking)
	}
}

func TestEachWaitingHeartbeatGetsItsOwnAssignment(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 12)
	n.Groups()
	describe := func() []proto.GroupMember {
		return n.One(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g"})).Body.(*proto.DescribeGroupResponse).Members
	}
	for _, id := range []string{"b", "c", "d"} {
		n.Join("g", id, "", "orders")
	}
	waiting := map[uint64]string{}
	for _, wait := range []uint32{0, 60_000} { // the first round finishes the rebalance
		for _, m := range describe() {
			r := n.GroupRequest("g", &proto.HeartbeatRequest{Group: "g", MemberID: m.MemberID, MemberEpoch: m.MemberEpoch,
				Applied: m.Assignment.Version, WaitMs: wait})
			n.Send(&r)
			waiting[r.ID] = m.MemberID
		}
		n.RunUntilIdle()
		n.Responses()
	}
	got := map[string]string{}
	for _, response := range n.Ask(n.GroupRequest("g", nativeJoin("a"))) {
		if r, ok := response.Body.(*proto.HeartbeatResponse); ok {
			got[waiting[response.ID]] = fmt.Sprint(*r.Assignment)
		}
	}
	for _, m := range describe()[1:] {
		expect(t, "the assignment of "+m.MemberID, got[m.MemberID], fmt.Sprint(m.Assignment))
	}
}

func nativeJoin(member string) *proto.JoinGroupRequest {
	return &proto.JoinGroupRequest{Group: "g", MemberID: member, SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 20_000,
		Topics: []string{"orders"}}
}

// Another process replaces a static member whose heartbeat is waiting. The old process must get an
// error instead of the new assignment, or both would have the same owner epochs and neither would
// be fenced.
func TestHeartbeatOfAReplacedProcess(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 2)
	n.Groups()
	old := n.Join("g", "old", "host-7", "orders")
	beat := &proto.HeartbeatRequest{Group: "g", MemberID: "old", InstanceID: "host-7",
		MemberEpoch: old.MemberEpoch, Applied: old.Assignment.Version, WaitMs: 60_000}
	if got := n.Ask(n.GroupRequest("g", beat)); len(got) != 0 {
		t.Fatalf("a heartbeat without news is answered at once: %+v", got)
	}
	got := n.Ask(n.GroupRequest("g", &proto.JoinGroupRequest{
		Group: "g", MemberID: "new", InstanceID: "host-7", SessionTimeoutMs: 10_000,
		RebalanceTimeoutMs: 20_000, Topics: []string{"orders"},
	}))
	if len(got) != 2 {
		t.Fatalf("the join gave %d answers: %+v", len(got), got)
	}
	for _, a := range got {
		if _, joined := a.Body.(*proto.JoinGroupResponse); !joined &&
			(a.Err == nil || a.Err.Code != proto.CodeStaleEpoch) {
			t.Errorf("the heartbeat of the old process is answered with %+v", a)
		}
	}
}
