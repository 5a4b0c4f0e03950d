package pressure

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sendLargeRequests sends requests that need memory from the pool, and often disconnects before the response.
func (r *Run) sendLargeRequests() {
	k, conns := r.NewClient("large requests"), client.KafkaConns{}
	r.Every(500e6, func() bool {
		p, items := k.AnyNode(), world.Pick(r.World, 60, 250, 1000)
		if p == nil || len(p.Calls) > 0 {
			return true
		}
		wire := p.Wire
		if !r.Plan.Kafka || r.Chance(2) {
			r.listOffsets(p, items)
		} else if conn := conns.To(p); conn != nil {
			wire = conn.Wire
			r.listKafkaOffsets(conn, items)
		}
		if r.Chance(3) {
			r.After(r.Between(0, 1e6), wire.Reset)
		}
		return !r.Calm
	})
}

// offsetsPerRequest is how many of a request's items reach a shard. The others name partitions that don't exist,
// which needs as much memory and keeps runs short.
const offsetsPerRequest = 4

func (r *Run) listOffsets(p *client.Conn, items int) {
	m := &proto.ListOffsetsRequest{}
	for i := range items {
		m.Items = append(m.Items, proto.ListOffsetsItem{TopicID: r.log.Topic.ID,
			Partition: uint32(i / offsetsPerRequest), LeaderEpoch: -1, Kind: proto.OffsetKindLatest})
	}
	p.Request(m, func(m proto.Message, e *proto.Error) {
		if r.Unexpected("a large request", e); m != nil {
			r.Count(eventLargeServed)
		} else if e != nil && e.Code == proto.CodeOverloaded {
			r.Count(EventLargeRejected)
		}
	})
}

func (r *Run) listKafkaOffsets(conn *client.KafkaConn, items int) {
	topic := kmsg.ListOffsetsRequestTopic{Topic: r.log.Topic.Name}
	for i := range items {
		topic.Partitions = append(topic.Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	conn.Request(&kmsg.ListOffsetsRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{topic}},
		client.RequestTime, func(m kmsg.Response) {
			if m != nil {
				r.Count(eventLargeServed)
			}
		})
}
