package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAStoppingNodeServesAdminRequestsForALimitedTime(t *testing.T) {
	b := newBench(t)
	b.reactor.Drain()
	create := &kmsg.CreateTopicsRequest{Version: 4,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}}
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 2}}}
	for name, got := range map[string]int16{
		"CreateTopics":     ask(b, create, &kmsg.CreateTopicsResponse{}).Topics[0].ErrorCode,
		"CreatePartitions": ask(b, grow, &kmsg.CreatePartitionsResponse{}).Topics[0].ErrorCode,
		"DeleteTopics": ask(b, &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"new"}},
			&kmsg.DeleteTopicsResponse{}).Topics[0].ErrorCode,
	} {
		if got != 0 {
			t.Errorf("%s got error %d, want none", name, got)
		}
	}
	if len(ask(b, &kmsg.DescribeLogDirsRequest{Version: 1}, &kmsg.DescribeLogDirsResponse{}).Dirs[0].Topics) == 0 {
		t.Error("DescribeLogDirs lists no topics")
	}
	if got := ask(b, produce(9, -1, testBatch(t, "a"), 0), &kmsg.ProduceResponse{}).Topics[0].Partitions[0]; got.ErrorCode != int16(codeNotLeader) {
		t.Errorf("Produce got error %d, want NOT_LEADER_OR_FOLLOWER", got.ErrorCode)
	}
	b.clock.now += adminStartTime
	b.reactor.Tick()
	if b.receive(request(1, create)); !b.session.ended || !b.reactor.Drained() {
		t.Error("a late request delays the shutdown")
	}
}

func TestAStuckAdminRequestDoesNotBlockTheShutdown(t *testing.T) {
	b := newBench(t)
	b.reactor.Drain()
	if b.receive(request(1, &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"orders"}})); b.reactor.Drained() {
		t.Error("the node doesn't wait for the request")
	}
	b.clock.now += adminFinishTime
	if b.reactor.Turn(); !b.reactor.Drained() {
		t.Error("the node still waits for the request")
	}
}
