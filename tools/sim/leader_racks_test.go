package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// zoneDelay is the one-way delay between two zones.
const zoneDelay = 2 * time.Millisecond

func zoneOf(n *world.Node) string { return fmt.Sprint("zone-", n.ID) }

// produceTimeFrom returns the median time until a producer in a node's zone gets its ack.
func (s *repairScene) produceTimeFrom(home *world.Node) time.Duration {
	s.produce(1) // the leader is connected and serves
	leader, delay := s.replicas()[0], 50*time.Microsecond
	if leader != home {
		delay += zoneDelay
	}
	conn := s.Admin.ConnTo(leader)
	conn.Wire.Throttle(int64(delay), 1<<20)
	var times []time.Duration
	for i := range 21 {
		s.Sleep(50e6)
		sentAt := s.Clock.Elapsed
		conn.Request(s.produceRequest(s.batches[0]), func(m proto.Message, _ *proto.Error) {
			if m != nil {
				times = append(times, time.Duration(s.Clock.Elapsed-sentAt))
			}
		})
		s.wait("an ack", func() bool { return len(times) > i })
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func TestALeaderInTheClientsZoneSavesARoundTrip(t *testing.T) {
	t.Run("topic", func(t *testing.T) {
		checkSavedTrip(t, func(topic, zone string) proto.Message {
			return &proto.AlterTopicRequest{Name: topic, Set: []proto.TopicConfig{{Key: proto.TopicConfigLeaderRacks, Value: zone}}}
		})
	})
	t.Run("default", func(t *testing.T) {
		checkSavedTrip(t, func(_, zone string) proto.Message {
			return &proto.AlterClusterRequest{Action: proto.ClusterActionPreferRacks, LeaderRacks: zone}
		})
	})
}

func checkSavedTrip(t *testing.T, prefer func(topic, zone string) proto.Message) {
	c := client.NewCluster(world.New(1, 3))
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.Heal()
	c.OnStart = append(c.OnStart, func(n *world.Node, o *loop.StepOptions) {
		o.Config.Broker.Rack, n.Lag = zoneOf(n), int64(zoneDelay)
	})
	c.Plan.Light, c.Plan.DiskLatencyMax, c.Network.DelayMax = false, 100e3, 50e3
	c.StartNodes()
	s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: c.NewTopic()}, valueBytes: 100}
	s.topic.Factor = 3
	s.topic.Resize(1)
	s.CreateAll(s.topic)
	s.Sleep(65e9) // the nodes count as healthy

	home := s.replicas()[1]
	leadsAtHome := func() bool { return s.replicas()[0] == home }
	far := s.produceTimeFrom(home)
	s.call(home, prefer(s.topic.Name, zoneOf(home)))
	s.wait("the leader to move to the client's zone", leadsAtHome)
	near := s.produceTimeFrom(home)

	s.stop(home)
	s.wait("another zone to lead", func() bool { return !leadsAtHome() })
	s.produce(1)
	s.start(home)
	s.Sleep(60e9)
	s.wait("the leader to return", leadsAtHome)
	back := s.produceTimeFrom(home)

	t.Logf("an ack takes %v without a preference, %v with it, and %v after an outage", far, near, back)
	if saved := far - max(near, back); saved < 2*zoneDelay*9/10 || s.Failed != nil {
		t.Errorf("the preference saves %v, want about %v (failure: %v)", saved, 2*zoneDelay, s.Failed)
	}
}
