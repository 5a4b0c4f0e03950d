package silence

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// scene is a healthy cluster with a topic that each node leads a partition of.
type scene struct {
	*fault.Injector
	topic        *client.Topic
	messageBytes int // of the traffic

	failovers   int // leader assignments
	falseAlarms int
}

// withScene runs a test with one node for each of the timeouts.
func withScene(t *testing.T, timeouts []time.Duration, test func(*scene)) {
	c := client.NewCluster(world.New(1, len(timeouts)))
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.Plan.Light, c.Plan.Kafka, c.Network.DelayMax = true, true, 500e3
	for _, n := range c.Nodes {
		n.Shards = 2
	}
	c.OnStart = append(c.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Config.Cluster.FailureTimeout = timeouts[n.ID-1]
		n.Config.Cluster.DemoteSlowNodes = false // that moves leaders too, for another reason
	})
	s := &scene{Injector: fault.NewInjector(c, nil), topic: c.NewReplicatedTopic(), messageBytes: 50}
	c.OnLog = append(c.OnLog, func(_ *world.Node, r slog.Record) {
		switch r.Message {
		case "partition leaders were assigned":
			s.failovers++
		case "another node was silent for a moment, so this node waits longer for it":
			s.falseAlarms++
		}
	})
	c.Heal()
	c.StartNodes()
	for _, n := range c.Nodes {
		n.Blame(world.Never)
	}
	s.topic.Level, c.WriteAfter = proto.DurabilitySync, math.MaxInt64
	s.topic.Resize(len(timeouts))
	idle := c.NewReplicatedTopic() // its leaders hand over sooner, in a metadata change of their own
	idle.Resize(len(timeouts))
	c.CreateAll(s.topic, idle)
	c.Sleep(3e9)
	s.failovers = 0
	if test(s); c.Failed != nil {
		t.Fatal(c.Failed)
	}
}

func all(nodes int, timeout time.Duration) (list []time.Duration) {
	for range nodes {
		list = append(list, timeout)
	}
	return list
}

// timeoutOf returns the longest failure timeout that a node currently applies.
func timeoutOf(n *world.Node) (longest time.Duration) {
	for _, shard := range n.Step.Snapshots() {
		longest = max(longest, time.Duration(shard.Replication.Detection.TimeoutNanos))
	}
	return longest
}

// traffic sends a message to one partition every few milliseconds, and fetches each one that is acknowledged.
// It learns of a new leader as soon as any node does, so it measures only the brokers' part of a delay.
type traffic struct {
	*scene
	client    *client.Client
	partition *client.History

	deliveredUpTo int64 // when the newest delivered message was sent
	longestGap    int64 // from then to the next delivery
	longestHold   int64 // for which a node kept a produce request without a response
}

func (s *scene) startTraffic() (list []*traffic) {
	for _, h := range s.topic.Partitions {
		f := &traffic{scene: s, client: s.NewClient("traffic"), partition: h}
		s.Every(20e6, f.send)
		list = append(list, f)
	}
	s.Sleep(500e6)
	for _, f := range list {
		f.longestGap, f.longestHold = 0, 0
	}
	return list
}

func (f *traffic) leader() core.NodeID {
	return f.NewestView().TopicByName(f.topic.Name).Partitions[f.partition.Number].Leader
}

func (f *traffic) send() bool {
	conn, sentAt := f.client.ConnTo(f.Nodes[f.leader()-1]), f.Clock.Elapsed
	if conn == nil || !conn.HasRoom(2*f.messageBytes) {
		return true
	}
	conn.Request(&proto.ProduceRequest{TopicID: f.topic.ID, Partition: f.partition.Number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: f.NewSizedBatch(f.partition, 1, f.messageBytes).Data},
		func(m proto.Message, _ *proto.Error) {
			f.longestHold = max(f.longestHold, f.Clock.Elapsed-sentAt)
			if acked, ok := m.(*proto.ProduceResponse); ok && conn.HasRoom(4096) {
				f.fetch(conn, acked.BaseOffset, sentAt)
			}
		})
	return true
}

func (f *traffic) fetch(conn *client.Conn, offset, sentAt int64) {
	conn.Request(&proto.FetchRequest{TopicID: f.topic.ID, Partition: f.partition.Number, LeaderEpoch: -1,
		Offset: offset, LastEpoch: -1, MinBytes: 1, MaxWaitMs: 100, MaxBytes: 1},
		func(m proto.Message, _ *proto.Error) {
			if fetched, ok := m.(*proto.FetchResponse); ok && len(fetched.Batches) > 0 {
				f.longestGap = f.gap()
				f.deliveredUpTo = max(f.deliveredUpTo, sentAt)
			}
		})
}

// gap returns the longest time without a delivery, including the current one.
func (f *traffic) gap() int64 { return max(f.longestGap, f.Clock.Elapsed-f.deliveredUpTo) }
