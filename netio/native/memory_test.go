package native

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// worstCases has a request of each command. The test fills each of its lists, nested ones included,
// up to the size limit. Set the fields that the request needs to get past its first checks.
var worstCases = []proto.Message{
	&proto.HelloRequest{Magic: proto.Magic},
	&proto.AuthRequest{},
	&proto.PingRequest{},
	&proto.CreditRequest{},
	&proto.MetadataRequest{Selection: proto.TopicSelectionNames},
	&proto.CreateTopicRequest{Name: "t"},
	&proto.AlterTopicRequest{Name: "alpha"},
	&proto.DeleteTopicRequest{Name: "alpha"},
	&proto.DeleteRecordsRequest{TopicID: topicA},
	&proto.VerifyTopicRequest{Name: "alpha"},
	&proto.DescribeTopicRequest{Name: "alpha"},
	&proto.DescribeRemoteRequest{Topic: "alpha"},
	&proto.AlterRemoteRequest{Topic: "alpha"},
	&proto.ListOffsetsRequest{},
	&proto.InitProducerRequest{},
	&proto.ProduceRequest{TopicID: topicA},
	&proto.MirrorRequest{TopicID: topicA},
	&proto.CancelScheduledRequest{TopicID: topicA},
	&proto.DescribeScheduledRequest{TopicID: topicA},
	&proto.AlterScheduleRequest{TopicID: topicA},
	&proto.FetchRequest{TopicID: topicA},
	&proto.SubscribeRequest{},
	&proto.JoinGroupRequest{Group: "g"},
	&proto.HeartbeatRequest{Group: "g"},
	&proto.LeaveGroupRequest{Group: "g"},
	&proto.CommitOffsetRequest{Group: "g"},
	&proto.FetchOffsetsRequest{Group: "g"},
	&proto.LeaseRequest{Group: "g", MemberID: "m"},
	&proto.SettleRequest{Group: "g", MemberID: "m", TopicID: topicA},
	&proto.FindJobRequest{Group: "g", TopicID: topicA},
	&proto.DescribeDeadLettersRequest{TopicID: topicA},
	&proto.MarkDeadLettersRequest{TopicID: topicA},
	&proto.ExportJobsRequest{Group: "g", TopicID: topicA},
	&proto.ExportScheduledRequest{TopicID: topicA},
	&proto.ImportJobsRequest{Group: "g", TopicID: topicA},
	&proto.ImportScheduledRequest{TopicID: topicA},
	&proto.ListGroupsRequest{},
	&proto.DescribeGroupRequest{Group: "g"},
	&proto.DescribeQueueRequest{Group: "g"},
	&proto.DescribeQueueConfigRequest{},
	&proto.AlterQueueRequest{Group: "g"},
	&proto.ApplyChangesRequest{},
	&proto.FenceGroupRequest{Group: "g"},
	&proto.DeleteGroupRequest{Group: "g"},
	&proto.DeleteOffsetsRequest{Group: "g"},
	&proto.InitTransactionRequest{Name: "n"},
	&proto.EndTransactionRequest{},
	&proto.DescribeTransactionsRequest{},
	&proto.AbortTransactionRequest{TransactionalID: "t"},
	&proto.AlterAccessRequest{},
	&proto.DescribeAccessRequest{},
	&proto.DescribeBrokerRequest{},
	&proto.CloseConnectionRequest{},
	&proto.AcknowledgeAlertRequest{},
	&proto.BalanceShardsRequest{},
	&proto.DescribeClusterRequest{},
	&proto.DescribeReplicasRequest{},
	&proto.AlterClusterRequest{},
}

// The test's limits are those of the smallest broker, divided by 8.
const (
	testMemoryLimit   = 16 << 20
	testRequestMemory = testMemoryLimit / 8
	testRequestBytes  = core.RequestBytesMax / 8
)

func newMemoryBench(t *testing.T) *bench {
	b := newBench(t, benchOptions{requestMemory: testRequestMemory})
	b.view.topics = append(b.view.topics, testTopic(core.TopicID{0xc}, core.GroupsTopic, 1, 200))
	return b
}

func TestEveryCommandStaysWithinItsMemory(t *testing.T) {
	covered := map[proto.Command]bool{}
	for _, m := range worstCases {
		covered[m.Command()] = true
		for list := range netiotest.Lists(m) {
			list.Fill(1)
			one := m.Size()
			list.Fill(101)
			each := (m.Size()-one)/100 + 2 // later elements have longer names
			// Test three list lengths: the longest that the broker reads, about the longest that it
			// also has the memory to serve, and the longest that fits in a small request.
			read := testRequestBytes / each
			served := (testRequestMemory/4*3 - 4<<10) / (itemBytes + payloadCopies*each)
			small := (smallPayloadBytesMax - one) / each
			for _, n := range []int{read, min(read, served), small} {
				list.Fill(n)
				checkMemory(t, fmt.Sprintf("%v%s with %d items", m.Command(), list.Path, n),
					proto.AppendFrame(nil, 2, m))
			}
		}
	}
	for _, info := range proto.Commands() {
		if info.Request && !covered[info.Command] {
			t.Errorf("add a %v request to worstCases", info.Command)
		}
	}
}

// checkMemory sends a request to shards that do not respond.
func checkMemory(t *testing.T, name string, frame []byte) {
	b := newMemoryBench(t)
	s, c := b.connect()
	used := netiotest.Measure(func() {
		b.receive(s, frame[:100])
		b.receive(s, frame[100:])
		c.sent, c.buffered = nil, nil
		for range 4 { // spare buffers have a limit of their own
			b.reactor.GetBuffer()
		}
	})
	if used.Allocated > testMemoryLimit/3 {
		t.Errorf("%s: %v, want at most a third of the memory limit", name, used)
	}
	if counted := b.reactor.Reserved() + 64<<10; used.Retained > counted {
		t.Errorf("%s: %v, but only %d KiB are counted", name, used, counted>>10)
	}
	if c.Close(); b.reactor.Reserved() != 0 {
		t.Errorf("%s: %d bytes stay reserved after the connection closed", name, b.reactor.Reserved())
	}
}

func TestDescribingAQueueKeepsOnlyWhatFitsTheResponse(t *testing.T) {
	const items = 2000
	parts := &queueParts{response: proto.DescribeQueueResponse{Items: make([]proto.QueuePartition, items)}}
	used := netiotest.Measure(func() {
		for i := range items {
			parts.onResponse(i, &mail.Response{Body: &proto.QueuePartition{Retrying: make([]proto.QueueBlocker, 100)}})
		}
	})
	if used.Retained > items*itemBytes || len(parts.response.Items[0].Retrying) == 0 {
		t.Errorf("%v, want a few jobs of each partition within %d KiB", used, items*itemBytes>>10)
	}
}

func TestSmallRequestsShareABudget(t *testing.T) {
	b := newMemoryBench(t)
	small := &proto.AlterTopicRequest{Name: "alpha", Unset: slices.Repeat([]string{"key"}, 500)}
	for range testRequestMemory / (500 * itemBytes) {
		s, _ := b.connect()
		b.receive(s, proto.AppendFrame(nil, 2, small))
	}
	if small.Size() > smallPayloadBytesMax || b.reactor.Reserved() < testRequestMemory/2 {
		t.Fatalf("requests of %d bytes have reserved %d bytes", small.Size(), b.reactor.Reserved())
	}
	s, c := b.connect()
	b.receive(s, proto.AppendFrame(nil, 2, small))
	wantError(t, frames(t, c.sent), 2, proto.CodeOverloaded)
	decode(t, b.ask(s, c, 3, &proto.MetadataRequest{}), &proto.MetadataResponse{})
	decode(t, b.ask(s, c, 4, small), &proto.AlterTopicResponse{})
	if b.reactor.Reserved() != 0 || s.small.Bytes() != 0 {
		t.Errorf("%d bytes are left, %d of them on the connection", b.reactor.Reserved(), s.small.Bytes())
	}
}

func TestDescribingAWideTopicReservesMemory(t *testing.T) {
	b := newMemoryBench(t)
	b.view.topics = append(b.view.topics, testTopic(core.TopicID{0xd}, "wide", 1000, 300))
	s, c := b.connect()
	const last = 3 + testRequestMemory/(1000*itemBytes)
	for id := uint64(2); id <= last; id++ {
		c.sent = nil
		b.receive(s, proto.AppendFrame(nil, id, &proto.DescribeTopicRequest{Name: "wide"}))
	}
	wantError(t, frames(t, c.sent), last, proto.CodeOverloaded)
}

func TestOneReadBuildsLimitedResponses(t *testing.T) {
	b := newMemoryBench(t)
	b.view.topics = append(b.view.topics, testTopic(core.TopicID{0xd}, "wide", 5000, 300))
	s, c := b.connect()
	c.room = 0
	var requests []byte
	for id := range uint64(1000) {
		requests = proto.AppendFrame(requests, 2+id, &proto.MetadataRequest{})
	}
	if b.receive(s, requests); len(c.buffered) > 32<<20 {
		t.Errorf("%d bytes were queued for a client that doesn't read", len(c.buffered))
	}
}

func TestLargeRequestsShareABudget(t *testing.T) {
	b := newMemoryBench(t)
	large := &proto.AlterTopicRequest{Name: "alpha", Unset: make([]string, 3000)}
	for i := range large.Unset {
		large.Unset[i] = "key"
	}
	first, firstConn := b.connect()
	b.receive(first, proto.AppendFrame(nil, 2, large))

	s, c := b.connect()
	b.receive(s, proto.AppendFrame(nil, 2, large))
	wantError(t, frames(t, c.sent), 2, proto.CodeOverloaded)
	decode(t, b.ask(s, c, 3, &proto.MetadataRequest{}), &proto.MetadataResponse{})
	decode(t, frames(t, firstConn.sent), &proto.AlterTopicResponse{})
	decode(t, b.ask(s, c, 4, large), &proto.AlterTopicResponse{})

	large.Unset = make([]string, 100_000)
	if e := wantError(t, b.ask(s, c, 5, large), 5, proto.CodeInvalidRequest); e.Limit == 0 {
		t.Errorf("the error has no limit: %v", e)
	}
	if b.reactor.Reserved() != 0 || s.inFlight.count != 0 {
		t.Errorf("%d bytes and %d requests are left", b.reactor.Reserved(), s.inFlight.count)
	}
}
