package group_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Kafka's error codes.
const (
	illegalGeneration    = 22
	inconsistentProtocol = 23
	unknownMember        = 25
	rebalanceInProgress  = 27
	memberIDRequired     = 79
	groupMaxSizeReached  = 81
	fencedInstance       = 82
	subscribedToTopic    = 86
	fencedMemberEpoch    = 110
	unreleasedInstance   = 111
	staleMemberEpoch     = 113
)

// kafkaNode has a topic with four partitions, and sends Kafka requests for group g.
type kafkaNode struct {
	*shardtest.Node
	topic     *core.Topic
	delay     time.Duration
	responses map[uint64]mail.Response
}

func newKafkaNode(t *testing.T, shards int) *kafkaNode {
	n := &kafkaNode{Node: shardtest.New(t, shards), responses: map[uint64]mail.Response{}}
	n.topic = n.Create("orders", 4)
	n.Groups()
	return n
}

// request builds a request for group g. If the client joins without a member ID, it is given id.
func (n *kafkaNode) request(id string, m any) mail.Request {
	r := n.GroupRequest("g", nil)
	r.Body.(*mail.GroupCommand).Kafka = &mail.KafkaCommand{Group: "g", Request: m, NewMemberID: id,
		InitialDelay: int64(n.delay)}
	return r
}

// later sends a request, and returns a function that returns its response, or nil while it is
// pending.
func later[R any](n *kafkaNode, id string, m any) func() *R {
	r := n.request(id, m)
	n.Send(&r)
	look := func() *R {
		n.T.Helper()
		n.RunUntilIdle()
		for _, a := range n.Responses() {
			n.responses[a.ID] = a
		}
		if err := n.responses[r.ID].Err; err != nil {
			n.T.Fatal(err)
		}
		response, _ := n.responses[r.ID].Body.(*R)
		return response
	}
	look()
	return look
}

// pass advances time in steps too short for a coordinator to mistake for a process pause.
func (n *kafkaNode) pass(d time.Duration) {
	for ; d > 0; d -= 500 * time.Millisecond {
		n.Clock.Advance(500 * time.Millisecond)
		n.RunUntilIdle()
	}
}

// joinRequest has a session of 10 s and a rebalance timeout of 20 s.
func joinRequest(id string, protocols ...string) *kmsg.JoinGroupRequest {
	m := &kmsg.JoinGroupRequest{Version: 3, Group: "g", MemberID: id, ProtocolType: "consumer",
		SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 20_000}
	for _, name := range protocols {
		m.Protocols = append(m.Protocols, kmsg.JoinGroupRequestProtocol{Name: name,
			Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}).AppendTo(nil)})
	}
	return m
}

func (n *kafkaNode) join(id string, m *kmsg.JoinGroupRequest) func() *kmsg.JoinGroupResponse {
	return later[kmsg.JoinGroupResponse](n, id, m)
}

// sync assigns "for X" to each member X that is named.
func (n *kafkaNode) sync(id string, generation int32,
	members ...string) func() *kmsg.SyncGroupResponse {
	m := &kmsg.SyncGroupRequest{Group: "g", MemberID: id, Generation: generation}
	for _, member := range members {
		m.GroupAssignment = append(m.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{
			MemberID: member, MemberAssignment: []byte("for " + member)})
	}
	return later[kmsg.SyncGroupResponse](n, "", m)
}

func (n *kafkaNode) beat(id string, generation int32) int16 {
	return later[kmsg.HeartbeatResponse](n, "",
		&kmsg.HeartbeatRequest{Group: "g", MemberID: id, Generation: generation})().ErrorCode
}

// stable makes a the only member, in generation 1.
func (n *kafkaNode) stable() {
	n.join("a", joinRequest("", "range"))
	n.sync("a", 1, "a")
}

func (n *kafkaNode) offsets(op mail.OffsetsOp, member string, generation int32,
	offsets ...int64) []mail.GroupOffset {
	n.T.Helper()
	b := &mail.GroupOffsets{Op: op, Member: member, Generation: generation}
	for i, offset := range offsets {
		b.Offsets = append(b.Offsets,
			mail.GroupOffset{Topic: n.topic, Number: core.PartitionNumber(i), Offset: offset})
	}
	later[mail.GroupOffsets](n, "", b)
	return b.Offsets
}

// committed is the offset of partition 0 as native clients see it.
func (n *kafkaNode) committed() int64 {
	return n.MustCommittedOffset(n.topic.Partitions[0].ID, mail.CommittedOffset{Group: "g"}).Offset
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}
