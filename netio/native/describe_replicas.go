package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeReplicas handles DESCRIBE_REPLICAS. It sends one shard request per partition that this
// node leads.
func (s *session) describeReplicas(id uint64, m *proto.DescribeReplicasRequest) *proto.Error {
	parts := &replicaParts{reactor: s.reactor}
	view, listed := s.reactor.View(), 0
	view.TopicsAfter(m.AfterTopic, func(t *core.Topic) bool {
		listed += len(t.Partitions)
		if parts.response.More = listed > scatterPartsMax; !parts.response.More {
			parts.add(t, view)
		}
		return !parts.response.More
	})
	return s.gather(id, len(parts.led), parts, func() {})
}

type replicaParts struct {
	reactor  *reactor
	led      []ledPartition
	response proto.DescribeReplicasResponse
}

type ledPartition struct {
	id    core.PartitionID
	entry *proto.PartitionReplicas // in the response
}

func (d *replicaParts) add(t *core.Topic, view core.View) {
	nodes := len(view.Brokers())
	entries := make([]proto.PartitionReplicas, len(t.Partitions))
	for i := range t.Partitions {
		p := &t.Partitions[i]
		entries[i] = proto.PartitionReplicas{LeaderEpoch: int32(p.LeaderEpoch),
			Replicas: p.AppendReplicas(nil)}
		if pin := core.PinOf(view, p.ID); pin != nil {
			entries[i].Pin = &proto.PartitionPin{Nodes: core.AppendNodeIDs(nil, pin)}
		}
		if p.Leader == d.reactor.settings.NodeID {
			d.led = append(d.led, ledPartition{p.ID, &entries[i]})
		}
	}
	d.response.Topics = append(d.response.Topics, proto.TopicReplicas{Name: t.Name,
		Factor: uint16(min(t.Factor(nodes), nodes)), Partitions: entries, LeaderRacks: t.Config.LeaderRacks})
}

func (d *replicaParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	return d.reactor.route(q, mail.RequestReplicas, d.led[i].id), nil
}

// failed ignores a shard's error, so the partition is reported as if this node did not lead it.
func (d *replicaParts) failed(int, *proto.Error) {}

func (d *replicaParts) onResponse(i int, a *mail.Response) {
	described, ok := a.Body.(*proto.PartitionReplicas)
	core.Assert(ok, "a leader describes its replicas")
	described.Replicas, described.Pin = d.led[i].entry.Replicas, d.led[i].entry.Pin
	*d.led[i].entry = *described
}

func (d *replicaParts) finish() proto.Message { return &d.response }
