package group_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestClassicRebalance(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.stable()
	first := joinRequest("", "sticky", "range")
	first.Version = 4
	expect(t, "without an id", n.join("b", first)().ErrorCode, memberIDRequired)
	expect(t, "an id alone disturbs nobody", n.beat("a", 1), 0)
	expect(t, "an id of its own", n.join("", joinRequest("x", "range"))().ErrorCode, unknownMember)
	expect(t, "no common protocol", n.join("c", joinRequest("", "other"))().ErrorCode,
		inconsistentProtocol)

	b := n.join("", joinRequest("b", "sticky", "range"))
	expect(t, "b waits for a", b(), nil)
	expect(t, "a is told", n.beat("a", 1), rebalanceInProgress)
	expect(t, "a commits before it joins", n.offsets(mail.OffsetsCommit, "a", 1, 3)[0].RejectCode, 0)
	a := n.join("", joinRequest("a", "range"))()
	if a.Generation != 2 || a.LeaderID != "a" || len(a.Members) != 2 || *a.Protocol != "range" ||
		b().Generation != 2 || len(b().Members) != 0 {
		t.Fatalf("%+v\n%+v", a, b())
	}
	synced := n.sync("b", 2)
	expect(t, "b waits for the leader", synced(), nil)
	expect(t, "a commit without an assignment", n.offsets(mail.OffsetsCommit, "b", 2, 4)[0].RejectCode,
		rebalanceInProgress)
	n.sync("a", 2, "a", "b")
	expect(t, "assignment", string(synced().MemberAssignment), "for b")
	expect(t, "an old generation", n.offsets(mail.OffsetsCommit, "a", 1, 5)[0].RejectCode,
		illegalGeneration)
	expect(t, "no member", n.offsets(mail.OffsetsCommit, "", -1, 6)[0].RejectCode, unknownMember)
	expect(t, "committed", n.committed(), 3)
}

// Responses to members stay valid after a power loss, in every phase.
func TestClassicGroupSurvives(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.join("a", joinRequest("", "range"))
	shardtest.PowerLoss(n.Node)
	expect(t, "syncing", n.sync("a", 1, "a")().ErrorCode, 0)
	shardtest.PowerLoss(n.Node)
	expect(t, "stable", string(n.sync("a", 1)().MemberAssignment), "for a")
	n.join("b", joinRequest("", "range"))
	shardtest.PowerLoss(n.Node)
	expect(t, "joining", n.beat("a", 1), rebalanceInProgress)
	a := n.join("", joinRequest("a", "range"))
	n.join("", joinRequest("b", "range"))
	expect(t, "members", len(a().Members), 2)
}

func TestClassicTimeouts(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.stable()
	b := n.join("b", joinRequest("", "range"))
	for range 3 { // a is alive but does not join; b waits longer than its session timeout
		n.pass(6 * time.Second)
		expect(t, "a", n.beat("a", 1), rebalanceInProgress)
	}
	expect(t, "before the rebalance timeout", b(), nil)
	n.pass(3 * time.Second)
	expect(t, "leader", b().LeaderID, "b")
	expect(t, "a", n.beat("a", 1), unknownMember)
	n.sync("b", 2, "b")
	n.pass(11 * time.Second)
	expect(t, "a silent member", n.beat("b", 2), unknownMember)
}

func TestClassicInitialDelay(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.delay = 3 * time.Second
	a := n.join("a", joinRequest("", "range"))
	n.pass(time.Second)
	expect(t, "early", n.join("b", joinRequest("", "range"))(), nil)
	n.pass(3 * time.Second)
	expect(t, "members of the first generation", len(a().Members), 2)
}

func TestClassicStaticMember(t *testing.T) {
	n := newKafkaNode(t, 1)
	m := joinRequest("", "range")
	m.Version, m.InstanceID = 9, new("pod-0")
	n.join("old", m)
	n.sync("old", 1, "old")
	if back := n.join("new", m)(); back.Generation != 1 || !back.SkipAssignment {
		t.Fatalf("%+v", back)
	}
	expect(t, "assignment", string(n.sync("new", 1)().MemberAssignment), "for old")
	m.MemberID = "old"
	expect(t, "the old process", n.join("", m)().ErrorCode, fencedInstance)
}

func TestClassicStaticMemberWithOtherTopicsRebalances(t *testing.T) {
	for _, count := range []int{2, 10_000} { // the larger group is packed
		n, topics := newKafkaNode(t, 1), group.TableNames(count)
		restart := func(id string, topics []string) {
			m := joinWith("", (&kmsg.ConsumerMemberMetadata{Topics: topics, UserData: []byte(id)}).AppendTo(nil))
			m.Version, m.InstanceID = 9, new("pod-0")
			n.join(id, m)
		}
		restart("first", topics)
		n.sync("first", 1, "first")
		slices.Reverse(topics)
		restart("second", topics)
		expect(t, "with the same topics", n.beat("second", 1), 0)
		restart("third", append(topics, "orders"))
		expect(t, "with another topic", n.beat("third", 2), 0)
	}
}

func TestClassicGroupIsBounded(t *testing.T) {
	n := newKafkaNode(t, 1)
	huge := bytes.Repeat([]byte{1}, 5<<20)
	m := joinRequest("", "range")
	m.Protocols[0].Metadata = huge
	expect(t, "metadata", n.join("a", m)().ErrorCode, groupMaxSizeReached)
	n.join("a", joinRequest("", "range"))
	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: "a", Generation: 1,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: "a",
			MemberAssignment: huge}}}
	expect(t, "assignment", later[kmsg.SyncGroupResponse](n, "", sync)().ErrorCode,
		groupMaxSizeReached)
}

// A group changes its protocol only while it is empty, and keeps its offsets.
func TestClassicGroupBecomesNative(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.stable()
	n.offsets(mail.OffsetsCommit, "a", 1, 0)
	shardtest.WantCode(t, n.One(n.GroupRequest("g",
		&proto.JoinGroupRequest{Group: "g", MemberID: "x",
			SessionTimeoutMs: 1000, RebalanceTimeoutMs: 1000, Topics: []string{"orders"}})).Err,
		proto.CodeGroupKindMismatch)
	b := n.join("b", joinRequest("", "range"))
	n.Send(new(n.GroupRequest("g", &proto.FenceGroupRequest{Group: "g", Force: true})))
	expect(t, "who waited at the fence", b().ErrorCode, unknownMember)
	n.pass(2 * time.Second) // joins are paused after the fence
	joined := n.Join("g", "x", "", "orders")
	n.Own(n.topic.Partitions[0].ID, "g", joined.Assignment.Topics[0].Partitions[0].OwnerEpoch)
	expect(t, "committed", n.committed(), 0)
	shardtest.WantCode(t, n.One(n.request("a", joinRequest("", "range"))).Err,
		proto.CodeGroupKindMismatch)
}

// For any order of requests, each gets one response, all members of a generation see the same
// leader, and an abandoned group becomes empty.
func TestClassicGroupWithRandomOperations(t *testing.T) {
	for seed := range uint64(10) {
		n, random := newKafkaNode(t, 1), rand.New(rand.NewPCG(seed, 0))
		ids, generation, open := []string{"nobody"}, int32(0), map[uint64]bool{}
		leaders := map[int32]string{}
		collect := func() {
			n.RunUntilIdle()
			for _, a := range n.Responses() {
				expect(t, "answered once", open[a.ID], true)
				delete(open, a.ID)
				if j, ok := a.Body.(*kmsg.JoinGroupResponse); ok && j.ErrorCode == 0 {
					generation = j.Generation
					leaders[generation] = cmp.Or(leaders[generation], j.LeaderID)
					expect(t, "leader", j.LeaderID, leaders[generation])
				}
			}
		}
		for step := range 300 {
			id := ids[len(ids)-1-random.IntN(min(len(ids), 3))]
			var m any = &kmsg.HeartbeatRequest{Group: "g", MemberID: id, Generation: generation}
			switch random.IntN(12) {
			case 0:
				id, m = fmt.Sprint("m", step), joinRequest("", "range")
				ids = append(ids, id)
			case 1, 2, 3, 4:
				m = joinRequest(id, []string{"sticky", "range"}[random.IntN(2):]...)
			case 5, 6, 7:
				m = &kmsg.SyncGroupRequest{Group: "g", MemberID: id, Generation: generation}
			case 8:
				m = &kmsg.LeaveGroupRequest{Group: "g", MemberID: id}
			case 9:
				n.pass(6 * time.Second)
			}
			r := n.request(id, m)
			n.Send(&r)
			open[r.ID] = true
			collect()
		}
		n.pass(time.Minute)
		collect()
		expect(t, "unanswered", len(open), 0)
		expect(t, "several generations", len(leaders) > 5, true)
		expect(t, "state", later[kmsg.DescribeGroupsResponseGroup](n, "",
			&kmsg.DescribeGroupsRequest{})().State, "Empty")
	}
}
