package native

import (
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// The simulator's trace includes the bytes of every response, so they must not depend on map order.
func TestCoverageIsSortedByTopicAndPartition(t *testing.T) {
	const topics = 50
	s, _ := newBench(t, benchOptions{}).greet()
	visible := scope{s.reactor, s.conn, needOf(proto.CommandDescribeQueue).Topic}
	v := survey[proto.QueuePartition]{scope: visible, shards: make([]mail.Survey, 2)}
	var want []proto.CoveredTopic
	for i := range byte(topics) {
		id := core.TopicID{topics - i}
		v.shards[0].Served = append(v.shards[0].Served, proto.TopicPartition{TopicID: id, Partition: 1})
		v.shards[1].Served = append(v.shards[1].Served, proto.TopicPartition{TopicID: id, Partition: 0})
		want = append(want, proto.CoveredTopic{TopicID: core.TopicID{1 + i}, Partitions: []uint32{0, 1}})
	}
	if got := v.coverage().Topics; !reflect.DeepEqual(got, want) {
		t.Errorf("the coverage is %v, want %v", got, want)
	}
}
