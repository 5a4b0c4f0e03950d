package kafka

import (
	"fmt"
	"sort"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// worstCases has a request of each type. The test fills every list in a request, including nested
// lists, up to the size limit. When you add a request, set the fields that it needs to pass
// validation.
var worstCases = []kmsg.Request{
	&kmsg.ProduceRequest{Acks: acksAll, Topics: []kmsg.ProduceRequestTopic{{Topic: "orders"}}},
	&kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: core.TopicID{1}}}},
	&kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "orders"}}},
	&kmsg.MetadataRequest{AllowAutoTopicCreation: true},
	&kmsg.OffsetCommitRequest{Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders"}}},
	&kmsg.OffsetFetchRequest{Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders"}}},
	&kmsg.FindCoordinatorRequest{},
	&kmsg.JoinGroupRequest{Group: "g"},
	&kmsg.HeartbeatRequest{Group: "g"},
	&kmsg.LeaveGroupRequest{Group: "g"},
	&kmsg.SyncGroupRequest{Group: "g"},
	&kmsg.DescribeGroupsRequest{},
	&kmsg.ListGroupsRequest{},
	&kmsg.SASLHandshakeRequest{},
	&kmsg.ApiVersionsRequest{},
	&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}}},
	&kmsg.DeleteTopicsRequest{},
	&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "orders"}}},
	&kmsg.InitProducerIDRequest{},
	&kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "orders"}}},
	&kmsg.AddPartitionsToTxnRequest{TransactionalID: "a", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders"}}},
	&kmsg.AddOffsetsToTxnRequest{TransactionalID: "a", Group: "g"},
	&kmsg.EndTxnRequest{TransactionalID: "a"},
	&kmsg.TxnOffsetCommitRequest{TransactionalID: "a", Group: "g", Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders"}}},
	&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "orders"}}},
	&kmsg.DescribeTransactionsRequest{},
	&kmsg.ListTransactionsRequest{},
	&kmsg.FindCoordinatorRequest{CoordinatorType: coordinatorTypeTransaction},
	&kmsg.DescribeACLsRequest{},
	&kmsg.CreateACLsRequest{Creations: []acl{kafkaACL(new(aclTarget{principal: "user:app", name: "t"}.acl(kmsg.ACLOperationAll)))}},
	&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{filterFor(nil)}},
	&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig}}},
	&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}}},
	&kmsg.DescribeLogDirsRequest{},
	&kmsg.SASLAuthenticateRequest{},
	&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: 9}}},
	&kmsg.DeleteGroupsRequest{},
	&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig}}},
	&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "orders"}}},
	&kmsg.ListPartitionReassignmentsRequest{},
	&kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "orders"}}},
	&kmsg.DescribeClientQuotasRequest{},
	&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entityUser}}}}},
	&kmsg.DescribeUserSCRAMCredentialsRequest{},
	&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "app",
		Mechanism: 2, Iterations: proto.ScramIterations, Salt: []byte{1}, SaltedPassword: make([]byte, 64)}}},
	&kmsg.DescribeClusterRequest{},
	&kmsg.ConsumerGroupHeartbeatRequest{Group: "g"},
	&kmsg.ConsumerGroupDescribeRequest{},
	&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2000},
	&kmsg.ShareGroupHeartbeatRequest{GroupID: "g"},
	&kmsg.ShareGroupDescribeRequest{},
	&kmsg.ShareFetchRequest{GroupID: new("g"), MemberID: new("m")},
	&kmsg.ShareAcknowledgeRequest{GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: 1},
	&kmsg.DescribeShareGroupOffsetsRequest{},
	&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g"},
	&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"},
}

// The test's limits are those of the smallest broker, divided by 8.
const (
	testMemoryLimit   = 16 << 20
	testRequestMemory = testMemoryLimit / 8
	testRequestBytes  = requestBytesMax / 8
)

func newMemoryBench(t *testing.T) *bench {
	b := newBenchWith(t, testRequestMemory, nil)
	b.view.topics = append(b.view.topics, testTopic(2, core.GroupsTopic, 32, 1),
		testTopic(3, core.TransactionsTopic, 48, core.TransactionsPartitions))
	return b
}

// benchFor returns a bench whose client is allowed to send a request.
func benchFor(t *testing.T, a api) *bench {
	switch a {
	case apiDescribeACLs, apiCreateACLs, apiDeleteACLs, apiDescribeSCRAMUsers, apiAlterSCRAMUsers:
		return newAdminBench(t)
	}
	return newMemoryBench(t)
}

func TestEveryRequestTypeStaysWithinItsMemory(t *testing.T) {
	covered := map[api]bool{}
	for _, m := range worstCases {
		known := specOf(api(m.Key()))
		covered[known.api] = true
		for _, version := range []int16{known.min, known.max} {
			m.SetVersion(version)
			for list := range netiotest.Lists(m) {
				name := fmt.Sprintf("%s v%d %s", kmsg.NameForKey(m.Key()), version, list.Path)
				list.Fill(1)
				one := len(request(1, m))
				list.Fill(101)
				each := (len(request(1, m)) - one) / 100
				if each == 0 {
					continue // this version does not have the list
				}
				// Test two list lengths: the longest that fits the request size limit, and the
				// longest that also fits the memory budget and is therefore served.
				read := testRequestBytes / each
				served := sort.Search(read, func(n int) bool {
					list.Fill(n + 1)
					return costOf(m, one+(n+1)*(each+1)) > testRequestMemory/4*3
				})
				for n := range map[int]bool{read: true, served: true} {
					list.Fill(n)
					checkMemory(t, benchFor(t, known.api), fmt.Sprintf("%s with %d items", name, n), request(1, m))
				}
			}
		}
	}
	for _, known := range apis {
		if !covered[known.api] {
			t.Errorf("add a %s request to worstCases", kmsg.NameForKey(int16(known.api)))
		}
	}
}

// checkMemory sends a request to shards that do not respond.
func checkMemory(t *testing.T, b *bench, name string, request []byte) {
	b.socket.forgets = true
	used := netiotest.Measure(func() {
		b.receive(request)
		for range 4 { // spare buffers have a limit of their own
			b.reactor.GetBuffer()
		}
	})
	if used.Allocated > testMemoryLimit/3 {
		t.Errorf("%s: %v, want at most a third of the memory limit", name, used)
	}
	// Produce and Fetch reserve nothing. Their estimated memory counts toward the separate limit on
	// pending requests (reactor.held).
	counted := b.reactor.Reserved() + 3*b.reactor.held + 64<<10
	if used.Retained > counted {
		t.Errorf("%s: %v, but only %d KiB are counted", name, used, counted>>10)
	}
	if b.socket.Close(); b.reactor.Reserved() != 0 {
		t.Errorf("%s: %d bytes stay reserved after the connection closed", name, b.reactor.Reserved())
	}
}

func TestLargeRequestsWaitForMemory(t *testing.T) {
	b, m := newMemoryBench(t), &kmsg.DeleteGroupsRequest{}
	for list := range netiotest.Lists(m) {
		list.Fill(1500)
		b.receive(request(1, m))
		first := b.socket
		b.open()
		b.receive(request(2, m))
		second, waiting := b.socket, b.session
		if _, waits := waiting.call.(*memoryWait); !waits || b.reactor.Reserved() > testRequestMemory {
			t.Fatalf("the second request was started, and %d bytes are reserved", b.reactor.Reserved())
		}
		b.open()
		b.receive(request(3, &kmsg.MetadataRequest{Version: 4}))
		next(b, 3, 4, &kmsg.MetadataResponse{}) // a small request does not wait

		b.run()
		b.reactor.Tick()
		b.run()
		for i, socket := range []*testSocket{first, second} {
			b.socket = socket
			if got := next(b, int32(i+1), 0, &kmsg.DeleteGroupsResponse{}); len(got.Groups) != 1500 {
				t.Errorf("request %d got %d results, want 1500", i+1, len(got.Groups))
			}
		}
	}
	if b.reactor.Reserved() != 0 {
		t.Errorf("%d bytes stay reserved", b.reactor.Reserved())
	}
}

func TestDescribingLargeGroupsStopsAtTheLimit(t *testing.T) {
	b, m := newMemoryBench(t), &kmsg.DescribeGroupsRequest{}
	for i := range 300 {
		m.Groups = append(m.Groups, fmt.Sprint(i))
	}
	b.receive(request(1, m))
	for q, ok := b.link.Requests.Pop(); ok; q, ok = b.link.Requests.Pop() {
		b.handleResponse(&q, mail.Response{Kind: mail.ResponseAdmin, Body: &kmsg.DescribeGroupsResponseGroup{
			Members: []kmsg.DescribeGroupsResponseGroupMember{{ProtocolMetadata: make([]byte, 20<<10)}}}})
		b.reactor.Turn()
	}
	groups := next(b, 1, 0, &kmsg.DescribeGroupsResponse{}).Groups
	if first, last := groups[0], groups[299]; len(first.Members) != 1 ||
		code(last.ErrorCode) != codeCoordinatorLoading {
		t.Errorf("want the first group described, and a retriable error for the last: %+v", last)
	}
}

// deleting returns a request that reserves about 800 bytes for each group.
func deleting(groups int) []byte {
	m := &kmsg.DeleteGroupsRequest{}
	for i := range groups {
		m.Groups = append(m.Groups, fmt.Sprint(i))
	}
	return request(1, m)
}

// waits sends a request on a new connection, and reports whether it waits for memory.
func (b *bench) waits(request []byte) bool {
	b.open()
	b.receive(request)
	_, waits := b.session.call.(*memoryWait)
	return waits
}

func TestRequestsGetMemoryInOrder(t *testing.T) {
	b := newMemoryBench(t)
	if b.waits(deleting(1500)) || !b.waits(deleting(1500)) {
		t.Fatal("want room for only one large request")
	}
	large := b.socket
	if !b.waits(deleting(100)) {
		t.Fatal("a smaller request overtook one that waits")
	}
	b.socket.Close() // it leaves the queue
	b.waits(deleting(100))
	small := b.socket
	b.run() // no tick is needed
	for _, b.socket = range []*testSocket{large, small} {
		next(b, 1, 0, &kmsg.DeleteGroupsResponse{})
	}
	if len(b.reactor.memoryWaits) != 0 || b.reactor.Reserved() != 0 {
		t.Errorf("%d queues and %d bytes remain", len(b.reactor.memoryWaits), b.reactor.Reserved())
	}
}

func TestRequestsTakeTurnsWithTheOverdraftWhileTheMemoryPoolIsEmpty(t *testing.T) {
	b := newBenchOnPool(t, 64<<10, testRequestMemory, nil, memory.NewPool(memory.Plan{Overdraft: 800 << 10}))
	b.view.topics = append(b.view.topics, testTopic(2, core.GroupsTopic, 32, 1))
	if !b.waits(deleting(1500)) {
		t.Fatal("a request for most of the budget overdrew the pool")
	}
	if b.waits(deleting(300)) {
		t.Fatal("a request waits for one that can't get memory")
	}
	first := b.socket
	if !b.waits(deleting(300)) {
		t.Fatal("two requests overdrew the pool at once")
	}
	second := b.socket
	b.run()
	for _, b.socket = range []*testSocket{first, second} {
		next(b, 1, 0, &kmsg.DeleteGroupsResponse{})
	}
	if b.reactor.reservations != 0 || b.reactor.Reserved() != 0 {
		t.Errorf("%d reservations of %d bytes remain", b.reactor.reservations, b.reactor.Reserved())
	}
}

func TestACommitPassesAFloodOfSmallRequests(t *testing.T) {
	b := newBenchOnPool(t, 64<<10, testRequestMemory, nil, memory.NewPool(memory.Plan{}))
	b.view.topics = append(b.view.topics, testTopic(2, core.GroupsTopic, 32, 1))
	for range 100 {
		b.waits(deleting(30))
	}
	if b.waits(request(1, &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 32)}}})) {
		t.Error("a commit of 32 partitions waits for memory")
	}
	if b.reactor.Reserved() < testRequestMemory {
		t.Errorf("only %d bytes of the flood are counted", b.reactor.Reserved())
	}
}

// The request is malformed, so decoding it closes the connection.
func TestLargeRequestsAreNotDecodedWithoutMemory(t *testing.T) {
	b := newMemoryBench(t)
	b.waits(deleting(1900))
	malformed := deleting(5000)
	malformed[len(malformed)-len("4999")-1] = 5 // the last name is longer than the request
	if !b.waits(malformed) || b.session.ended {
		t.Fatal("the request was decoded while the budget had no room for that")
	}
	if b.run(); !b.session.ended {
		t.Error("the request was not decoded when there was room")
	}
}

func TestWaitingForMemoryTimesOut(t *testing.T) {
	b := newMemoryBench(t)
	b.waits(deleting(1500)) // the shard never responds
	b.waits(deleting(1500))
	large := b.session
	b.clock.now += b.reactor.settings.RequestTimeout - 1
	b.waits(deleting(100))
	if b.reactor.Tick(); large.ended {
		t.Fatal("the connection was closed early")
	}
	b.clock.now++
	b.reactor.Tick()
	if _, waits := b.session.call.(*memoryWait); !large.ended || waits || b.session.ended {
		t.Error("want the large request's connection closed, and the next request started")
	}
}

func TestListingsReserveMemoryBeforeShardsRespond(t *testing.T) {
	for _, m := range []kmsg.Request{
		&kmsg.ListGroupsRequest{},
		&kmsg.DescribeGroupsRequest{Groups: []string{"g"}},
		&kmsg.DescribeLogDirsRequest{Version: 1},
		&kmsg.OffsetFetchRequest{Version: 5, Group: "g"},
		&kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}},
	} {
		b := newMemoryBench(t)
		for range testRequestMemory / listingBytes {
			b.waits(request(1, m))
		}
		if !b.waits(request(1, m)) {
			t.Errorf("%T v%d does not wait for memory", m, m.GetVersion())
		}
		if b.waits(request(1, &kmsg.OffsetFetchRequest{Version: 5, Group: "g",
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}})) {
			t.Error("a consumer's OffsetFetch waits for memory")
		}
	}
}

func TestLargeMetadataIsNotBuiltWithoutMemory(t *testing.T) {
	b := newMemoryBench(t)
	b.view.topics = append(b.view.topics, testTopic(4, "wide", 1000, 5000))
	b.reactor.Memory.Requests.Set(testRequestMemory)
	named := func(topic string) []byte {
		return request(1, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	}
	if !b.waits(named("wide")) || !b.waits(request(1, &kmsg.MetadataRequest{Version: 4})) || b.waits(named("orders")) {
		t.Error("want only the requests that include the wide topic to wait")
	}
}

// Each Metadata request follows one that waits for a shard, so all become ready in the same turn.
func TestOneTurnBuildsLimitedResponses(t *testing.T) {
	const connections = 40
	b := newMemoryBench(t)
	b.view.topics = append(b.view.topics, testTopic(3, "wide", 64, 5000))
	var sessions []*session
	for range connections {
		b.open()
		b.receive(append(deleting(1), request(2, &kmsg.MetadataRequest{Version: 4})...))
		sessions = append(sessions, b.session)
	}
	onResponse := func() (n int) {
		for _, s := range sessions {
			if s.exchanges.Len() == 0 && !s.ended {
				n++
			}
		}
		return n
	}
	for q, ok := b.link.Requests.Pop(); ok; q, ok = b.link.Requests.Pop() {
		b.serve(&q)
	}
	if b.reactor.Turn(); onResponse() == 0 || onResponse() > connections/4 {
		t.Errorf("one turn built %d of %d responses", onResponse(), connections)
	}
	for range connections {
		b.reactor.Turn()
	}
	if onResponse() != connections {
		t.Errorf("%d of %d requests were answered", onResponse(), connections)
	}
}

// Metadata responses that the client does not read must not pile up. The send buffer would hold all
// of them, because it is sized for record batches.
func TestUnreadResponsesDoNotFillTheSendBuffer(t *testing.T) {
	const count = 40
	for _, stuck := range []bool{true, false} {
		b := newBenchSending(t, 8<<20, 0, nil)
		b.view.topics = append(b.view.topics, testTopic(3, "wide", 64, 5000))
		b.socket.stuck = stuck
		var requests []byte
		for i := range int32(count) {
			requests = append(requests, request(i, &kmsg.MetadataRequest{Version: 4})...)
		}
		b.receive(requests)
		for range count {
			b.reactor.Turn()
		}
		if built := count - b.session.exchanges.Len(); stuck && built > 8 {
			t.Errorf("%d responses were built for a client that reads nothing", built)
		}
		for i := 0; stuck && i < count; i++ {
			b.socket.buffered = 0
			b.reactor.Turn()
		}
		for i := range int32(count) {
			next(b, i, 4, kmsg.NewPtrMetadataResponse())
		}
	}
}

func TestQueuedRequestsKeepOnlyTheirOwnBytes(t *testing.T) {
	const count = 1000
	b := newBenchSending(t, 8<<20, 0, nil)
	b.view.topics = append(b.view.topics, testTopic(2, core.GroupsTopic, 32, 1))
	b.receive(deleting(1)) // it waits for the shard
	for i := range int32(count) {
		b.receive(request(i, &kmsg.MetadataRequest{Version: 4}))
	}
	kept := 0
	for i := range b.session.exchanges.Len() {
		kept += cap((*b.session.exchanges.At(i)).body)
	}
	if queued := b.session.exchanges.Len(); queued <= count || kept > 64<<10 {
		t.Errorf("%d queued requests keep %d bytes", queued, kept)
	}
	for range 10 {
		b.run()
	}
	if b.session.exchanges.Len() > 0 || b.session.ended {
		t.Error("the requests were not answered")
	}
}
