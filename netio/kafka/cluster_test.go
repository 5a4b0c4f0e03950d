package kafka

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// threeNodeView is a testView of a cluster with nodes 1, 2 and 3.
type threeNodeView struct{ *testView }

func (threeNodeView) Brokers() (brokers []core.Broker) {
	for id := core.NodeID(1); id <= 3; id++ {
		brokers = append(brokers, core.Broker{ID: id, Listeners: []core.Listener{
			{Name: core.ListenerKafka, Address: fmt.Sprintf("node%d.test:9092", id)}}})
	}
	return brokers
}

// The shard decides which peers are unreachable: see TestIsolatedNodeReportsNoSilentPeers there.
func TestMetadataListsAllBrokersButSilentOnes(t *testing.T) {
	for name, c := range map[string]struct {
		stale  string
		silent []core.NodeID
		want   []int32
	}{
		"this node is isolated": {stale: "it cannot reach a controller", want: []int32{1, 2, 3}},
		"node 3 is down":        {silent: []core.NodeID{3}, want: []int32{1, 2}},
	} {
		b := newBench(t)
		b.views.Publish(threeNodeView{b.view})
		b.views.SetStale(c.stale)
		b.views.SetUnreachable(c.silent)
		b.reactor.Refresh()
		b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
		var got []int32
		for _, broker := range ask(b, kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataResponse()).Brokers {
			got = append(got, broker.NodeID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: Metadata lists brokers %v, want %v", name, got, c.want)
		}
	}
}

func TestProducersStillSeeANodeThatHasJustExited(t *testing.T) {
	b := newRackedBench(t, 1)
	b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
	ask(b, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka"}, kmsg.NewPtrApiVersionsResponse())
	topic := []kmsg.MetadataRequestTopic{{Topic: &b.view.topics[0].Name}}
	check := func(when string, topics []kmsg.MetadataRequestTopic, want int) {
		t.Helper()
		m := ask(b, &kmsg.MetadataRequest{Version: 12, Topics: topics}, kmsg.NewPtrMetadataResponse())
		if len(m.Brokers) != want {
			t.Errorf("%s: Metadata lists %d brokers, want %d", when, len(m.Brokers), want)
		}
		if len(topics) > 0 && !slices.Equal(m.Topics[0].Partitions[0].OfflineReplicas, []int32{3}) {
			t.Errorf("%s: got %+v, want node 3 offline", when, m.Topics[0].Partitions[0])
		}
	}
	b.views.SetUnreachable([]core.NodeID{3})
	check("node 3 hangs", topic, 2)
	b.views.SetExited(3, b.clock.now)
	check("node 3 has just exited", topic, 3)
	check("a tool asks for the brokers", []kmsg.MetadataRequestTopic{}, 2)
	b.clock.now += exitedListedTime
	b.reactor.Tick()
	check("node 3 stays down", topic, 2)
}

func TestOnlyLibrdkafkaSeesANodeThatHasJustExited(t *testing.T) {
	for software, want := range map[string]int{"apache-kafka-java": 2, "kgo": 2, "sarama": 2, "": 2,
		"librdkafka": 3, "confluent-kafka-python": 3, "unknown-binding": 3} {
		b := newRackedBench(t, 1)
		b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
		ask(b, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software}, kmsg.NewPtrApiVersionsResponse())
		b.views.SetUnreachable([]core.NodeID{3})
		b.views.SetExited(3, b.clock.now)
		m := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &b.view.topics[0].Name}}}
		if got := len(ask(b, m, kmsg.NewPtrMetadataResponse()).Brokers); got != want {
			t.Errorf("%s: Metadata lists %d brokers, want %d", software, got, want)
		}
	}
}

func TestListingsFailIfClientsCannotAskEveryCoordinator(t *testing.T) {
	for name, fault := range map[string]func(*bench){
		"a coordinator is down": func(b *bench) { b.views.SetUnreachable([]core.NodeID{3}) },
		"this node is isolated": func(b *bench) { b.views.SetStale("it cannot reach a controller") },
	} {
		b := newBench(t)
		for i, name := range []string{core.GroupsTopic, core.TransactionsTopic} {
			topic := testTopic(byte(8+i), name, core.PartitionID(800+i), 1)
			topic.Partitions[0].Leader = 3
			b.view.topics = append(b.view.topics, topic)
		}
		fault(b)
		groups := ask(b, &kmsg.ListGroupsRequest{}, &kmsg.ListGroupsResponse{}).ErrorCode
		transactions := ask(b, kmsg.NewPtrListTransactionsRequest(), &kmsg.ListTransactionsResponse{}).ErrorCode
		if want := int16(codeCoordinatorNotAvailable); groups != want || transactions != want {
			t.Errorf("%s: got errors %d and %d, want %d", name, groups, transactions, want)
		}
	}
}

func TestNodeThatWasLeftBehindNamesAnotherController(t *testing.T) {
	for name, c := range map[string]struct {
		stale string
		ahead core.NodeID
		want  int32
	}{
		"all disks hang":                 {stale: "its disk hangs", want: 1},
		"it is a moment late":            {ahead: 3, want: 1},
		"only its disk hangs":            {stale: "its disk hangs", ahead: 3, want: 3},
		"the other node has just joined": {stale: "its disk hangs", ahead: 4, want: 1},
	} {
		b := newRackedBench(t, 1)
		b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
		b.views.SetStale(c.stale)
		b.views.SetAhead(c.ahead)
		metadata := ask(b, &kmsg.MetadataRequest{Version: 12}, kmsg.NewPtrMetadataResponse())
		described := ask(b, kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrDescribeClusterResponse())
		if metadata.ControllerID != c.want || described.ControllerID != c.want {
			t.Errorf("%s: got the controllers %d and %d, want %d", name, metadata.ControllerID, described.ControllerID, c.want)
		}
	}
}
