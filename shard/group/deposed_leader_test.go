package group_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// In these tests, a request reaches a leader that does not know yet that it has been replaced. The
// new leader may already have staged, committed or aborted an offset.

func newClusteredNativeNode(t *testing.T) *nativeNode {
	n := newNativeNode(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster can depose a leader")
	}
	return n
}

// expectNotLeader deposes the leader of partition 0, and checks that a pending request fails.
func (n *nativeNode) expectNotLeader(response func() *mail.Response) {
	n.T.Helper()
	n.Depose(n.topic, 0)
	n.Until("the response", func() bool { return response() != nil })
	shardtest.WantCode(n.T, response().Err, proto.CodeNotLeader)
}

func TestADeposedLeaderDoesNotAcknowledgeARetriedOffset(t *testing.T) {
	n := newClusteredNativeNode(t)
	expect(t, "staging", n.stage(5, "")().Err, nil)
	n.expectNotLeader(n.stage(5, ""))
}

func TestADeposedLeaderReportsNoOffsetToItsOwner(t *testing.T) {
	n := newClusteredNativeNode(t)
	n.expectNotLeader(n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner}))
}

func TestADeposedLeaderReportsNoOffsetToKafkaClients(t *testing.T) {
	const requestID = 1 << 20
	n := newClusteredNativeNode(t)
	from := n.Machines[0]
	if from == n.Owner(n.id) {
		from = n.Machines[1]
	}
	var response *mail.Message
	n.Intercept = func(m *mail.Message) bool {
		ours := m.Kind == mail.MessageResponse && m.RequestID == requestID
		if ours {
			response = new(*m)
		}
		return ours
	}
	n.Owner(n.id).Message(&mail.Message{Kind: mail.MessageGetStableOffset, From: from.Address(),
		RequestID: requestID, Partition: n.id, Group: "g"})
	n.Depose(n.topic, 0)
	n.Until("the response", func() bool { return response != nil })
	expect(t, "the response's code", response.Code, proto.CodeNotLeader)
}

// A deposed coordinator would claim the partition under the previous owner's epoch.
func TestADeposedCoordinatorServesNoStableFetch(t *testing.T) {
	n := newClusteredNativeNode(t)
	fetch := n.start(n.request("", &mail.GroupOffsets{Op: mail.OffsetsFetch, Stable: true,
		Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: -1}}}))
	groups := n.View.TopicByName(core.GroupsTopic)
	n.Depose(groups, core.PartitionNumber(proto.PartitionForKey([]byte("g"), uint32(len(groups.Partitions)))))
	n.Until("the response", func() bool { return fetch() != nil })
	shardtest.WantCode(t, fetch().Err, proto.CodeNotLeader)
}

// The group may have committed in the topic through the new coordinator.
func TestADeposedCoordinatorReportsNoUnusedTopic(t *testing.T) {
	n := newClusteredNativeNode(t)
	unused := n.Create("unused", 1)
	describe := n.start(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g", CheckTopics: [][16]byte{unused.ID}}))
	groups := n.View.TopicByName(core.GroupsTopic)
	n.Depose(groups, core.PartitionNumber(proto.PartitionForKey([]byte("g"), uint32(len(groups.Partitions)))))
	n.Until("the response", func() bool { return describe() != nil })
	shardtest.WantCode(t, describe().Err, proto.CodeNotLeader)
}

// In a cluster, the member may have its assignment from this coordinator's successor.
func TestHeartbeatWithANewerAssignmentIsRetriableOnlyInACluster(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 1)
	n.Groups()
	joined := n.Join("g", "a", "", "orders")
	want := proto.CodeInvalidRequest
	if shardtest.Clustered() {
		want = proto.CodePartitionUnavailable
	}
	_, err := n.Heartbeat("g", "a", joined.MemberEpoch, joined.Assignment.Version+100)
	shardtest.WantCode(t, err, want)
}
