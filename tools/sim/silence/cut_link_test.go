package silence

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// delayed measures work that needs RPCs. It sends messages with a delay of 1 ms, which the leader of their schedule
// topic passes on to the leaders of all partitions.
type delayed struct {
	*scene
	waiting   *client.History
	arrivedAt []int64 // by partition
	longest   int64   // time between two arrivals in a partition
}

func (s *scene) startDelayed(sender *world.Node) *delayed {
	t := s.NewReplicatedTopic()
	t.Level, t.Factor = proto.DurabilitySync, len(s.Nodes)
	t.Resize(len(s.Nodes))
	d := &delayed{scene: s, waiting: s.CreateScheduled(t), arrivedAt: make([]int64, len(s.Nodes))}
	s.Admin.Retry(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: d.waiting.Topic.Name,
		NodeID: uint32(sender.ID)}, func(proto.Message, *proto.Error) bool { return s.leaderOf(d.waiting) == sender })
	s.Await(world.HealTime, s.Changed)
	k, ends := s.NewClient("delayed"), make([]int64, len(s.Nodes))
	s.Every(20e6, func() bool {
		d.send(k)
		for i, h := range t.Partitions {
			if conn := k.ConnTo(s.leaderOf(h)); conn != nil {
				conn.Request(&proto.FetchRequest{TopicID: t.ID, Partition: h.Number, LeaderEpoch: -1, Offset: ends[i],
					LastEpoch: -1, MaxBytes: 1}, func(m proto.Message, _ *proto.Error) {
					if fetched, ok := m.(*proto.FetchResponse); ok && fetched.HighWatermark > ends[i] {
						d.longest = d.gap()
						ends[i], d.arrivedAt[i] = fetched.HighWatermark, s.Clock.Elapsed
					}
				})
			}
		}
		return true
	})
	s.Sleep(2e9)
	d.longest = 0
	return d
}

func (s *scene) leaderOf(h *client.History) *world.Node {
	return s.Nodes[s.NewestView().TopicByName(h.Topic.Name).Partitions[h.Number].Leader-1]
}

func (d *delayed) send(k *client.Client) {
	conn := k.ConnTo(d.leaderOf(d.waiting))
	if conn == nil {
		return
	}
	d.Builder.Reset(proto.CodecNone)
	d.Builder.UseAttributes()
	for key := range 20 { // enough keys for all partitions
		d.AppendRecord(&proto.Record{Key: []byte{byte(key)}, Headers: (&proto.Attributes{Delay: 1}).AppendHeaders(nil, nil)})
	}
	conn.Request(&proto.ProduceRequest{TopicID: d.waiting.Topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable,
		Batch: slices.Clone(d.BuildBatch())}, func(proto.Message, *proto.Error) {})
}

// gap returns the longest time without an arrival in a partition, including the current one.
func (d *delayed) gap() int64 { return max(d.longest, d.Clock.Elapsed-slices.Min(d.arrivedAt)) }

// cutLinksOf returns the nodes that a node's metrics report as cut off from it, and the first of them.
func cutLinksOf(n *world.Node) (count int, first core.NodeID) {
	for _, shard := range n.Step.Snapshots() {
		count, first = count+shard.Replication.CutLinks, first+core.NodeID(shard.Replication.CutLinkNode)
	}
	return count, first
}

// Each link of the node that sends the RPCs is cut in a cluster of its own. That node is the controller, or the next one.
func TestCutLinkDelaysWorkBetweenNodesOnlyBriefly(t *testing.T) {
	sizes := []int{3, 5}
	if testing.Short() {
		sizes = sizes[:1]
	}
	for _, nodes := range sizes {
		for sender := range 2 {
			for step := 1; step < nodes; step++ {
				for _, ways := range []string{"both ways", "outbound", "inbound"} {
					t.Run(fmt.Sprintf("%d nodes/sender %d/link %d/%s", nodes, sender, step, ways), func(t *testing.T) {
						withScene(t, all(nodes, core.FailureTimeoutDefault), func(s *scene) {
							at := int(s.Controller()) - 1 + sender
							s.checkCutLink(t, s.Nodes[at%nodes], s.Nodes[(at+step)%nodes], ways)
						})
					})
				}
			}
		}
	}
}

func (s *scene) checkCutLink(t *testing.T, sender, other *world.Node, ways string) {
	const limit = 600 * time.Millisecond
	work, controller := s.startDelayed(sender), s.Controller()
	if ways != "inbound" {
		s.Cut(sender, other, 2*outage)
	}
	if ways != "outbound" {
		s.Cut(other, sender, 2*outage)
	}
	s.Sleep(outage * 3 / 2)
	s.checkReports(t, sender, other, controller)
	s.Sleep(outage * 3 / 2)
	s.checkReports(t, nil, nil, controller)
	delay := time.Duration(work.gap())
	t.Logf("%v and %v, with node %d as the controller: %v", sender, other, controller, delay.Round(time.Millisecond))
	if delay > limit {
		t.Errorf("messages were delayed by %v, want at most %v", delay, limit)
	}
}

// checkReports checks that only a and b report a cut link, and that Kafka clients are still sent to both while they lead.
func (s *scene) checkReports(t *testing.T, a, b *world.Node, controller core.NodeID) {
	t.Helper()
	for _, n := range s.Nodes {
		count, first := cutLinksOf(n)
		if other := map[*world.Node]*world.Node{a: b, b: a}[n]; other == nil {
			if count > 0 {
				t.Errorf("%v reports that its link to node %d is cut, but it works", n, first)
			}
		} else if count != 1 || first != other.ID {
			t.Errorf("%v reports %d cut links, the first to node %d; want only the one to %v", n, count, first, other)
		} else if n.ID != controller && other.ID != controller && n.TreatsAsDown(other) {
			t.Errorf("%v treats %v as down, although that node still leads partitions", n, other)
		}
	}
}
