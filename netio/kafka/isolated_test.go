package kafka

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// The outcomes of a lookup, other than the ID of a leader.
const (
	lookupUnknown = -1
	lookupWaits   = -2
	lookupClosed  = -3
)

// lookupRequests are the ways to ask for the leader of a replicated partition.
var lookupRequests = map[string]kmsg.Request{
	"one topic":   &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}},
	"all topics":  &kmsg.MetadataRequest{Version: 12},
	"group":       &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"},
	"transaction": &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "t", CoordinatorType: coordinatorTypeTransaction},
}

// lookupBench is node 1, with a client that always sends the same lookup.
type lookupBench struct {
	*bench
	lookup kmsg.Request
}

func newLookupBench(t *testing.T, lookup kmsg.Request) lookupBench {
	b := lookupBench{newRackedBench(t, 1), lookup}
	b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
	b.view.topics = append(b.view.topics, testTopic(8, core.GroupsTopic, 800, 1),
		testTopic(9, core.TransactionsTopic, 900, core.TransactionsPartitions))
	b.assign(1, 1, 2, 3)
	return b
}

func eachLookup(t *testing.T, test func(lookupBench)) {
	for name, lookup := range lookupRequests {
		t.Run(name, func(t *testing.T) { test(newLookupBench(t, lookup)) })
	}
}

// assign sets the leader and the voters of the coordinators' partitions, and of each other topic's first.
func (b lookupBench) assign(leader core.NodeID, voters ...core.NodeID) {
	for _, topic := range b.view.topics {
		for i := range topic.Partitions {
			if i == 0 || core.TopicReserved(topic.Name) {
				topic.Partitions[i].Leader, topic.Partitions[i].Voters = leader, voters
			}
		}
	}
}

// silence records that this node has just lost contact with exactly these nodes.
func (b *bench) silence(nodes ...core.NodeID) {
	var silent []mail.LostNode
	for _, node := range nodes {
		silent = append(silent, mail.LostNode{Node: node, At: b.clock.now})
	}
	b.views.SetSilent(silent)
}

func (b lookupBench) after(d time.Duration) lookupBench {
	b.clock.now += int64(d)
	b.reactor.Tick()
	return b
}

func (b lookupBench) asks(want int32) {
	b.t.Helper()
	b.receive(request(1, b.lookup))
	b.gets(want)
}

func (b lookupBench) gets(want int32) {
	b.t.Helper()
	var got int32
	switch response := b.lookup.ResponseKind().(type) {
	case *kmsg.MetadataResponse:
		if got = b.unanswered(); got == 0 {
			got = next(b.bench, 1, 12, response).Topics[0].Partitions[0].Leader
			if len(response.Brokers) != 3 {
				b.t.Errorf("the response lists the brokers %v, want all three", response.Brokers)
			}
		}
	case *kmsg.FindCoordinatorResponse:
		if got = b.unanswered(); got == 0 {
			got = next(b.bench, 1, 3, response).NodeID
			if got == lookupUnknown && code(response.ErrorCode) != codeCoordinatorNotAvailable {
				b.t.Errorf("got error %d, want COORDINATOR_NOT_AVAILABLE", response.ErrorCode)
			}
		}
	}
	if got != want {
		b.t.Fatalf("got the leader %d, want %d (%d is unknown, %d waits, %d is a closed connection)",
			got, want, lookupUnknown, lookupWaits, lookupClosed)
	}
}

// unanswered returns why there is no response, or 0 if there is one.
func (b lookupBench) unanswered() int32 {
	switch {
	case b.session.ended:
		return lookupClosed
	case len(b.socket.sent) == 0:
		return lookupWaits
	}
	return 0
}

// connects opens a connection as the given client library, and checks the result of its ApiVersions request.
func (b lookupBench) connects(software string, want code) {
	b.t.Helper()
	b.open()
	m := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"}
	if got := code(ask(b.bench, m, kmsg.NewPtrApiVersionsResponse()).ErrorCode); got != want {
		b.t.Fatalf("the ApiVersions request of %s got error %d, want %d", software, got, want)
	}
}

func TestIsolatedNodeDisconnectsAClientThatRetriesItsLookup(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.asks(1)
		b.silence(2, 3)
		for _, later := range []time.Duration{0, time.Second, time.Minute} {
			b.after(later).asks(lookupUnknown)
			b.after(100 * time.Millisecond).asks(lookupClosed)
			b.connects(javaSoftware, codeNone)
		}
		b.asks(lookupUnknown)
		b.silence()
		b.after(100 * time.Millisecond).asks(1)
	})
}

// Java refreshes its metadata between two lookups of a coordinator.
func TestSuccessfulLookupDoesNotHideARetry(t *testing.T) {
	b := newLookupBench(t, lookupRequests["group"])
	b.silence(2, 3)
	b.asks(lookupUnknown)
	b.send(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}})
	b.after(100 * time.Millisecond).asks(lookupClosed)
}

func TestIsolatedNodeKeepsServingTools(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.silence(2, 3)
		for range 3 {
			for range 3 {
				b.after(time.Millisecond).asks(lookupUnknown)
			}
			b.after(5 * time.Second)
		}
	})
}

func TestIsolatedNodeKeepsTheClientsOfAnUnreplicatedPartition(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.produceTo(1)
		b.silence(2, 3)
		for range 3 {
			b.after(100 * time.Millisecond).asks(lookupUnknown)
		}
	})
}

func TestLeaderNamesItselfUnlessTheSilentNodesCanReplaceIt(t *testing.T) {
	for name, c := range map[string]struct{ voters, silent []core.NodeID }{
		"one replica":                        {nil, []core.NodeID{2, 3}},
		"two replicas":                       {[]core.NodeID{1, 2}, []core.NodeID{2, 3}},
		"one follower is silent":             {[]core.NodeID{1, 2, 3}, []core.NodeID{3}},
		"most silent nodes have no replicas": {[]core.NodeID{1, 2, 3}, []core.NodeID{3, 4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			eachLookup(t, func(b lookupBench) {
				b.assign(1, c.voters...)
				b.silence(c.silent...)
				for range 3 {
					b.after(100 * time.Millisecond).asks(1)
				}
			})
		})
	}
}

func TestLookupWaitsBrieflyForTheSuccessorOfASilentLeader(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.assign(2, 1, 2, 3)
		b.silence(2)
		b.asks(lookupWaits)
		b.after(300 * time.Millisecond).gets(lookupWaits)
		b.assign(3, 1, 2, 3)
		b.after(100 * time.Millisecond).gets(3)

		// Only the link between this node and the leader is cut.
		b.silence(3)
		b.asks(lookupWaits)
		b.after(time.Duration(failoverWaitMax)).gets(3)
		b.asks(3)
	})
}

func TestIsolatedNodeBrieflyGivesFranzGoNoResponseToKeep(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.connects(franzSoftware, codeNone)
		b.asks(1)
		b.silence(2, 3)
		b.after(time.Second).asks(lookupClosed)
		b.connects(franzSoftware, codeCoordinatorNotAvailable)

		b.after(time.Duration(franzRefusalTime)).connects(franzSoftware, codeNone)
		b.asks(lookupUnknown)

		b.silence(2)
		b.connects(franzSoftware, codeNone)
	})
}

// franz-go would suspect missing credentials, and fail the application's messages.
func TestIsolatedNodeRespondsToAConnectionsFirstLookup(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.connects(franzSoftware, codeNone)
		b.silence(2, 3)
		b.asks(lookupUnknown)
	})
}

// A producer's connection may have been used only to get a producer ID.
func TestIsolatedNodeGivesFranzGoNoResponseAfterAnyOtherRequest(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.connects(franzSoftware, codeNone)
		b.send(&kmsg.InitProducerIDRequest{Version: 2})
		b.silence(2, 3)
		b.asks(lookupClosed)
	})
}

// franz-go keeps its coordinator until a response says otherwise, and it couldn't reconnect to get one.
func TestIsolatedCoordinatorKeepsFranzGosConnection(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.connects(franzSoftware, codeNone)
		b.asks(1)
		b.groups = func(*mail.GroupOffsets) {}
		b.send(commitOfOrders())
		b.silence(2, 3)
		b.asks(lookupUnknown)
		b.after(100 * time.Millisecond).asks(lookupClosed)
	})
}

func commitOfOrders() kmsg.Request {
	return &kmsg.OffsetCommitRequest{Version: 3, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}}
}

// The earlier response can be an ack, or the error that makes the client look for another node.
func TestIsolatedNodeSendsEarlierResponsesBeforeItDisconnects(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.silence(2, 3)
		b.asks(lookupUnknown)
		b.after(100 * time.Millisecond).receive(append(request(2, &kmsg.DescribeClusterRequest{}), request(1, b.lookup)...))
		next(b.bench, 2, 0, kmsg.NewPtrDescribeClusterResponse())
		b.gets(lookupUnknown)
		b.asks(lookupClosed)
	})
}

// The shard would wait for the leader, and for the group's coordinator. This test's shard never responds.
func TestIsolatedNodeRedirectsAShareConsumerWithoutItsShard(t *testing.T) {
	b := newRackedBench(t, 1)
	b.view.topics = append(b.view.topics, testTopic(8, core.GroupsTopic, 800, 1))
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	part, _ := h.part(core.TopicID{1}, 0)
	h.lockMillis = 30_000
	h.noteAttempts(part, []proto.LeasedRange{{BaseOffset: 5, NextOffset: 6, Attempt: 1}})
	b.silence(2, 3)

	m := shareFetchOf(0, shareEpochOpen)
	m.ShareSessionEpoch, m.MaxRecords, m.MaxBytes, m.MaxWaitMillis = 1, 10, 1000, 500
	m.Topics[0].Partitions[0].AcknowledgementBatches = []acknowledgement{
		{FirstOffset: 5, LastOffset: 5, AcknowledgeTypes: []int8{1}}}
	b.receive(request(1, m))
	got := next(b, 1, 1, kmsg.NewPtrShareFetchResponse()).Topics[0].Partitions[0]
	if code(got.ErrorCode) != codeNotLeader || code(got.AcknowledgeErrorCode) != codeNotLeader {
		t.Errorf("got %+v, want NOT_LEADER_OR_FOLLOWER for the fetch and the ack", got)
	}
	b.reactor.Turn()
	if q, _ := b.link.Requests.Pop(); q.Kind != mail.RequestSettle {
		t.Errorf("the shard got %+v, want the ack, which counts after a false alarm", q)
	}
}

func TestIsolatedCoordinatorFailsTheCommitInProgress(t *testing.T) {
	for _, m := range []kmsg.Request{
		commitOfOrders(),
		&kmsg.TxnOffsetCommitRequest{Version: 3, Group: "g", TransactionalID: "t", Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}},
	} {
		b := newLookupBench(t, lookupRequests["group"])
		b.receive(request(1, m))
		commit, _ := b.link.Requests.Pop()
		b.silence(2)
		b.after(100 * time.Millisecond).gets(lookupWaits)
		b.silence(2, 3)
		b.after(100 * time.Millisecond)
		var got int16
		switch response := next(b.bench, 1, 3, m.ResponseKind()).(type) {
		case *kmsg.OffsetCommitResponse:
			got = response.Topics[0].Partitions[0].ErrorCode
		case *kmsg.TxnOffsetCommitResponse:
			got = response.Topics[0].Partitions[0].ErrorCode
		}
		if code(got) != codeNotCoordinator {
			t.Errorf("%T got error %d, want NOT_COORDINATOR", m, got)
		}

		b.handleResponse(&commit, mail.Response{Kind: mail.ResponseError, Err: errShuttingDown})
		b.reactor.Turn()
		b.asks(lookupUnknown) // the shard's late response was dropped
	}
}

func TestIsolatedCoordinatorFailsTheOffsetFetchInProgress(t *testing.T) {
	for name, topics := range map[string][]kmsg.OffsetFetchRequestGroupTopic{
		"one partition": {{Topic: "orders", Partitions: []int32{0}}},
		"all offsets":   nil,
	} {
		t.Run(name, func(t *testing.T) {
			b := newLookupBench(t, lookupRequests["group"])
			b.receive(request(1, &kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: "done", Topics: topics}, {Group: "waiting", Topics: topics}}}))
			if topics == nil {
				epoch, _ := b.link.Requests.Pop()
				b.serve(&epoch)
				b.reactor.Turn()
			}
			done, _ := b.link.Requests.Pop()
			waiting, _ := b.link.Requests.Pop()
			b.groups = func(*mail.GroupOffsets) {}
			b.serve(&done)
			b.reactor.Turn()

			// The shard still owns these offsets, so they must not reach the response.
			offsets := waiting.Body.(*mail.GroupCommand).Kafka.Request.(*mail.GroupOffsets)
			offsets.Offsets = append(offsets.Offsets[:0], mail.GroupOffset{Offset: 7, Code: proto.CodeTimedOut})
			b.silence(2)
			b.after(100 * time.Millisecond).gets(lookupWaits)
			b.silence(2, 3)
			b.after(100 * time.Millisecond)
			got := next(b.bench, 1, 8, kmsg.NewPtrOffsetFetchResponse()).Groups
			if got[0].ErrorCode != 0 || code(got[1].ErrorCode) != codeNotCoordinator ||
				topics != nil && got[1].Topics[0].Partitions[0].Offset != -1 {
				t.Errorf("got %+v, want the first group's offsets, and only NOT_COORDINATOR for the second", got)
			}
		})
	}
}

// The node would wait for a quorum to confirm that its metadata is current.
func TestIsolatedCoordinatorRedirectsAFetchOfAllOffsets(t *testing.T) {
	many := []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: make([]int32, scrapePartitionsMin)}}
	for _, topics := range [][]kmsg.OffsetFetchRequestTopic{nil, many} {
		b := newLookupBench(t, lookupRequests["group"])
		b.receive(request(1, &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: topics}))
		epoch, _ := b.link.Requests.Pop()
		b.silence(2, 3)
		b.after(100 * time.Millisecond)
		if got := next(b.bench, 1, 7, kmsg.NewPtrOffsetFetchResponse()); code(got.ErrorCode) != codeNotCoordinator {
			t.Errorf("%d topics: got error %d, want NOT_COORDINATOR", len(topics), got.ErrorCode)
		}

		// The late response is dropped, and the connection works again once contact returns.
		b.silence()
		b.serve(&epoch)
		b.groups = func(*mail.GroupOffsets) {}
		if got := ask(b.bench, &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: topics}, kmsg.NewPtrOffsetFetchResponse()); got.ErrorCode != 0 {
			t.Errorf("%d topics: got error %d after contact returned", len(topics), got.ErrorCode)
		}
	}
}

func TestFranzGoForgetsASilentNodeOnceItLeadsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		software    string
		silent      []core.NodeID
		coordinator core.NodeID
		want        int
	}{
		"it was replaced":            {franzSoftware, []core.NodeID{2}, 3, 2},
		"it still leads a group":     {franzSoftware, []core.NodeID{2}, 2, 3},
		"no node is silent":          {franzSoftware, nil, 3, 3},
		"this node is cut off":       {franzSoftware, []core.NodeID{2, 3}, 1, 3},
		"the client is not franz-go": {"librdkafka", []core.NodeID{2}, 3, 3},
	} {
		b := newLookupBench(t, lookupRequests["one topic"])
		b.view.TopicByName(core.GroupsTopic).Partitions[0].Leader = c.coordinator
		b.silence(c.silent...)
		b.after(time.Duration(franzRefusalTime)).connects(c.software, codeNone)
		// franz-go asks for no topics when its coordinator has left the list, and keeps the coordinator if it is back.
		for _, topics := range [][]kmsg.MetadataRequestTopic{{{Topic: new("orders")}}, {}, nil} {
			m := &kmsg.MetadataRequest{Version: 12, Topics: topics}
			if got := ask(b.bench, m, kmsg.NewPtrMetadataResponse()).Brokers; len(got) != c.want {
				t.Errorf("%s: got the brokers %v for the topics %v, want %d", name, got, topics, c.want)
			}
		}
	}
}

type fiveNodeView struct{ core.View }

func (v fiveNodeView) Brokers() []core.Broker {
	return append(v.View.Brokers(), core.Broker{ID: 4}, core.Broker{ID: 5})
}

// Two replicas can be down for hours. This node would learn of a successor, and still serves its other partitions.
func TestNodeInContactWithTheClusterKeepsItsClients(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		b.views.Publish(fiveNodeView{rackedView{threeNodeView{b.view}}})
		b.reactor.Refresh()
		b.assign(1, 1, 4, 5)
		b.silence(4, 5)
		for range 3 {
			b.after(100 * time.Millisecond).asks(lookupUnknown)
		}

		// The two nodes are also a majority of the cluster's voters.
		b.views.SetStale("no controller")
		b.asks(lookupUnknown)
		b.after(100 * time.Millisecond).asks(lookupClosed)
	})
}

// Closing the connection would release the consumer's records, so a false alarm would repeat its running jobs.
func TestIsolatedNodeKeepsAShareConsumerWhileItHasLeases(t *testing.T) {
	eachLookup(t, func(b lookupBench) {
		h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
		part, _ := h.part(core.TopicID{1}, 0)
		h.lockMillis = 1000
		h.noteAttempts(part, []proto.LeasedRange{{BaseOffset: 5, NextOffset: 6, Attempt: 1}})
		b.silence(2, 3)
		for range 3 {
			b.after(100 * time.Millisecond).asks(lookupUnknown)
		}
		b.after(time.Second).asks(lookupClosed)
	})
}
