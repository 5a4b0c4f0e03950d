package group_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func (n *kafkaNode) limit() core.GroupLimit {
	return core.GroupLimit(group.GroupMembers([]*group.Coordinator{coordinatorOf(n.Node, "g")})[0].Limit)
}

func joinWith(id string, metadata []byte) *kmsg.JoinGroupRequest {
	m := joinRequest(id, "range", "roundrobin")
	m.Protocols[0].Metadata, m.Protocols[1].Metadata, m.SessionTimeoutMillis = metadata, metadata, 600_000
	return m
}

func subscriptionTo(topics []string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
}

func assignmentOf(topics []string) []byte {
	var a kmsg.ConsumerMemberAssignment
	for _, name := range topics {
		a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: []int32{3}})
	}
	return a.AppendTo(nil)
}

// assign sends the assignments of the members "0" and up. The first is the leader.
func (n *kafkaNode) assign(generation int32, assignments ...[]byte) func() *kmsg.SyncGroupResponse {
	m := &kmsg.SyncGroupRequest{Group: "g", MemberID: "0", Generation: generation}
	for i, a := range assignments {
		m.GroupAssignment = append(m.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: fmt.Sprint(i), MemberAssignment: a})
	}
	return later[kmsg.SyncGroupResponse](n, "", m)
}

// formWide forms generation 1 from members that list the topics in random order. Each gets 100 topics.
func (n *kafkaNode) formWide(t *testing.T, members int, topics []string) (assignments [][]byte) {
	n.delay = time.Second
	leader := later[mail.WideJoin](n, "0", joinWith("", subscriptionTo(topics)))
	shuffled, random := slices.Clone(topics), rand.New(rand.NewPCG(1, 1))
	for i := range members {
		random.Shuffle(len(shuffled), func(i, k int) { shuffled[i], shuffled[k] = shuffled[k], shuffled[i] })
		if assignments = append(assignments, assignmentOf(shuffled[:100])); i > 0 {
			n.join(fmt.Sprint(i), joinWith("", subscriptionTo(shuffled)))
		}
	}
	n.pass(2 * time.Second)
	expect(t, "members", len(leader().Metadata), members)
	want := subscriptionTo(topics)
	for _, metadata := range leader().Metadata {
		expect(t, "the leader sees the subscription", bytes.Equal(metadata.AppendTo(nil), want), true)
	}
	expect(t, "the leader's assignment", string(n.assign(1, assignments...)().MemberAssignment), string(assignments[0]))
	return assignments
}

func TestWideClassicGroupSurvivesAPowerLoss(t *testing.T) {
	n, topics := newKafkaNode(t, 1), append(group.TableNames(1999), "orders")
	assignments := n.formWide(t, 200, topics)
	shardtest.PowerLoss(n.Node)
	expect(t, "no rebalance", n.beat("199", 1), 0)
	expect(t, "assignment", string(n.sync("199", 1)().MemberAssignment), string(assignments[199]))
	expect(t, "commit", n.offsets(mail.OffsetsCommit, "199", 1, 0)[0].RejectCode, 0)
	expect(t, "deleting an offset", n.offsets(mail.OffsetsDelete, "", -1, -1)[0].RejectCode, subscribedToTopic)
	for fits, want := range map[bool][]string{true: topics, false: nil} {
		wide := later[mail.WideDescription](n, "", &kmsg.DescribeGroupsRequest{})()
		m := wide.Build(fits).(*kmsg.DescribeGroupsResponseGroup).Members[0]
		expect(t, "described subscription", bytes.Equal(m.ProtocolMetadata, subscriptionTo(want)), true)
		expect(t, "described assignment", string(m.MemberAssignment), string(assignments[0]))
	}
}

func TestClassicGroupTooLargeToStoreRebalancesAfterARestart(t *testing.T) {
	n, topics := newKafkaNode(t, 1), group.TableNames(10_000)
	subscription := subscriptionTo(topics)
	expect(t, "the names don't fit in a record", len(subscription) > core.GroupRecordBytesMax, true)
	n.formWide(t, 3, topics)
	c, used := coordinatorOf(n.Node, "g"), ledger.Usage{}
	c.CountMemory(&used)
	expect(t, "only an outline is stored", len(c.AppendState(nil)) < 1000, true)
	expect(t, "the rest is counted", used[ledger.Groups] > len(subscription), true)
	shardtest.PowerLoss(n.Node)
	expect(t, "heartbeat", n.beat("2", 1), rebalanceInProgress)
	expect(t, "commit", n.offsets(mail.OffsetsCommit, "2", 1, 0)[0].RejectCode, 0)
	leader := later[mail.WideJoin](n, "", joinWith("0", subscription))
	n.join("", joinWith("1", subscription))
	n.join("", joinWith("2", subscription))
	expect(t, "members", len(leader().Metadata), 3)
	for _, metadata := range leader().Metadata {
		expect(t, "the leader sees the subscription", bytes.Equal(metadata.AppendTo(nil), subscription), true)
	}
}

func TestWideClassicGroupForgetsOldTopics(t *testing.T) {
	n, all := newKafkaNode(t, 1), group.TableNames(10_000)
	id := ""
	for generation := int32(1); len(all) >= 5000; all, generation = all[1000:], generation+1 {
		joined := later[mail.WideJoin](n, "0", joinWith(id, subscriptionTo(all[:5000])))()
		expect(t, "subscription", bytes.Equal(joined.Metadata[0].AppendTo(nil), subscriptionTo(all[:5000])), true)
		expect(t, "the group doesn't grow", joined.Bytes < 300<<10, true)
		n.assign(generation, assignmentOf(all[:1]))
		id = "0"
	}
}

func TestClassicMembersKeepReadingAtTheSizeLimit(t *testing.T) {
	small, huge := subscriptionTo([]string{"orders"}), bytes.Repeat([]byte{1}, 5<<20)
	for name, exceed := range map[string]func(*testing.T, *kafkaNode) (generation int32){
		"a new member": func(t *testing.T, n *kafkaNode) int32 {
			expect(t, "join", n.join("1", joinWith("", huge))().ErrorCode, groupMaxSizeReached)
			return 1
		},
		"metadata": func(_ *testing.T, n *kafkaNode) int32 {
			n.join("", joinWith("0", huge))
			n.assign(2, []byte("from outdated metadata"))
			return 2
		},
		"assignments": func(_ *testing.T, n *kafkaNode) int32 {
			n.join("", joinWith("0", small))
			n.assign(2, huge)
			return 2
		},
		"a request": func(_ *testing.T, n *kafkaNode) int32 {
			n.join("", joinWith("0", small))
			r := n.request("", &kmsg.SyncGroupRequest{Group: "g", MemberID: "0", Generation: 2})
			r.Body.(*mail.GroupCommand).Kafka.Truncated = true
			n.One(r)
			return 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newKafkaNode(t, 1)
			n.join("0", joinWith("", small))
			n.assign(1, []byte("first"))
			expect(t, "limit before", n.limit(), core.GroupLimitNone)
			generation := exceed(t, n)
			expect(t, "assignment", string(n.sync("0", generation)().MemberAssignment), "first")
			n.pass(time.Minute)
			expect(t, "no rebalance", n.beat("0", generation), 0)
			expect(t, "limit", n.limit(), core.GroupLimitSize)
		})
	}
}

func TestARestartedConsumerTakesOverAtTheSizeLimit(t *testing.T) {
	n, huge := newKafkaNode(t, 1), bytes.Repeat([]byte{1}, 5<<20)
	n.join("0", joinWith("", nil))
	n.join("1", joinWith("", nil))
	n.join("", joinWith("0", nil))
	n.assign(2, []byte("first"), []byte("second"))
	n.join("", joinWith("0", nil))
	n.join("", joinWith("1", nil))
	n.assign(3, huge)
	later[kmsg.LeaveGroupResponse](n, "", &kmsg.LeaveGroupRequest{Group: "g", MemberID: "1"})
	n.join("2", joinWith("", nil))
	expect(t, "one more", n.join("3", joinWith("", nil))().ErrorCode, groupMaxSizeReached)
	n.join("", joinWith("0", nil))
	n.assign(4, huge)
	expect(t, "assignment", string(n.sync("2", 4)().MemberAssignment), "second")
}

func TestClassicGroupRebalancesOnceThereIsMemory(t *testing.T) {
	n := &kafkaNode{Node: shardtest.New(t, 1, shardtest.LimitState(16<<20, nil)), responses: map[uint64]mail.Response{}}
	n.Groups()
	n.join("0", joinWith("", nil))
	n.assign(1, []byte("first"))
	n.join("1", joinWith("", nil))
	n.join("", joinWith("0", nil))
	n.Machines[0].Ledger.Add(ledger.Groups, 32<<20) // until the next count
	expect(t, "during the shortage", string(n.assign(2, []byte("second"), []byte("other"))().MemberAssignment), "first")
	expect(t, "the new member", string(n.sync("1", 2)().MemberAssignment), string(assignmentOf(nil)))
	expect(t, "limit", n.limit(), core.GroupLimitMemory)
	n.pass(time.Minute)
	expect(t, "after the shortage", n.beat("0", 2), rebalanceInProgress)
	n.pass(5 * time.Minute)
	expect(t, "limit later", n.limit(), core.GroupLimitNone)
}

func (n *kafkaNode) subscribe(id string, epoch int32, topics []string) func() *kmsg.ConsumerGroupHeartbeatResponse {
	return later[kmsg.ConsumerGroupHeartbeatResponse](n, "", &kmsg.ConsumerGroupHeartbeatRequest{Group: "g",
		MemberID: id, MemberEpoch: epoch, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: topics})
}

func TestLongListsAreDescribed(t *testing.T) {
	n, topics := newKafkaNode(t, 1), append([]string{"orders"}, group.TableNames(5000)...)
	n.subscribe("a", 0, topics[:1])
	n.subscribe("b", 0, topics[1:])
	n.Join("g", "c", "", topics...)
	wide := later[mail.WideDescription](n, "", &kmsg.ConsumerGroupDescribeRequest{})()
	expect(t, "described", len(wide.Build(true).(*kmsg.ConsumerGroupDescribeResponseGroup).Members[2].SubscribedTopics), len(topics))
}

func TestChangesToALargeGroupShareWrites(t *testing.T) {
	n, topics := newKafkaNode(t, 1), group.TableNames(5000)
	replica := &coordinatorOf(n.Node, "g").Partition().Replica
	before := replica.LastIndex()
	for i := range 99 {
		n.subscribe(fmt.Sprint(i), 0, topics)
	}
	last := n.subscribe("last", 0, topics)
	expect(t, "a response before the write", last(), nil)
	n.pass(500 * time.Millisecond)
	expect(t, "the response after it", last().ErrorCode, 0)
	expect(t, "fewer writes than joins", replica.LastIndex()-before < 50, true)
	shardtest.PowerLoss(n.Node)
	described := n.One(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g"})).Body.(*proto.DescribeGroupResponse)
	expect(t, "members after a power loss", len(described.Members), 100)
}
