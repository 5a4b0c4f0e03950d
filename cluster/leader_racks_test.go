package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// newRackedCluster has one node for each letter, which is its rack.
func newRackedCluster(t *testing.T, racks string, level core.Level) *measuredCluster {
	c := newMeasuredCluster(t, len(racks))
	for i, rack := range strings.Split(racks, "") {
		c.nodes[i].Level, c.nodes[i].Rack = level, rack
	}
	applyAll(t, c.Metadata, &FeatureFinalize{level}, PlanDefaults(testDefaults))
	return c
}

func (c *measuredCluster) wantLeaders(want string) {
	c.t.Helper()
	var leaders []int
	for _, n := range c.nodes {
		leaders = append(leaders, n.Leaders)
	}
	if got := fmt.Sprint(leaders); got != want {
		c.t.Fatalf("the nodes lead %s partitions, want %s", got, want)
	}
}

func racksSetting(racks string) []proto.TopicConfig {
	return []proto.TopicConfig{{Key: keyLeaderRacks, Value: racks}}
}

func TestLeadersAreBalancedWithinTheirRacks(t *testing.T) {
	for _, usage := range []ReplicaUsage{{}, {Bytes: gb, WriteRate: 10 << 20, ReadRate: 10 << 20}} {
		c := newRackedCluster(t, "abcabc", core.LevelHandover)
		c.settle(&LeaderRacksSet{"b"})
		c.Metadata = restored(t, c.Metadata)
		c.create(12, 3, usage)
		c.wantLeaders("[0 6 0 0 6 0]")
		c.settle(&BalanceSet{On: true})
		c.wantLeaders("[0 6 0 0 6 0]")
		c.settle(&LeaderRacksSet{"c,a"})
		c.wantLeaders("[3 0 3 3 0 3]")
		c.settle(&NodeMaintenance{1, true}, &NodeMaintenance{4, true})
		c.wantLeaders("[0 0 6 0 0 6]")
		c.settle(&LeaderRacksSet{"a"})
		c.wantLeaders("[0 3 3 0 3 3]")
		c.settle(&NodeMaintenance{1, false}, &NodeMaintenance{4, false}, &LeaderRacksSet{})
		c.wantLeaders("[2 2 2 2 2 2]")
	}
}

func TestEachPartitionGetsAReplicaInItsRacks(t *testing.T) {
	for _, replicas := range []uint16{1, 3} {
		c := newRackedCluster(t, "abcdee", core.LevelHandover)
		c.create(12, replicas, ReplicaUsage{Bytes: gb})
		c.settle(&LeaderRacksSet{"e"})
		c.wantLeaders("[0 0 0 0 6 6]")
		c.create(12, replicas, ReplicaUsage{})
		c.wantLeaders("[0 0 0 0 12 12]")
		if c.settle(&NodeDrain{5, true}); c.Node(6).Replicas != 24 {
			t.Errorf("the rack's other node has %d replicas after a drain, want 24", c.Node(6).Replicas)
		}
	}
}

func TestATopicOverridesTheDefaultRacks(t *testing.T) {
	c := newRackedCluster(t, "abc", core.LevelHandover)
	applyEncoded(t, c.Metadata, &LeaderRacksSet{"a"}, nil)
	create, err := c.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 3, Replicas: 3, Configs: racksSetting("b")}, topicID(1), down())
	applyEncoded(t, c.Metadata, create, err)
	c.wantLeaders("[0 3 0]")

	other := restored(t, c.RestoredFor("new", NodeRegister{1, [16]byte{9}}, time.Unix(1e9, 0)))
	if racks := other.View().TopicByName("t").Config.LeaderRacks; racks != "" {
		t.Errorf("the topic prefers %q after a restore from the bucket, want no preference", racks)
	}

	grow, _, err := c.PlanAlter(&proto.AlterTopicRequest{Name: "t", Partitions: 6, Set: racksSetting("")}, down())
	applyEncoded(t, c.Metadata, grow, err)
	c.wantLeaders("[1 4 1]")
}

func TestAPinWinsUntilItIsRemoved(t *testing.T) {
	c := newRackedCluster(t, "abcd", core.LevelHandover)
	createAssigned(t, c.Metadata, down(), assignment{{3, 2, 1}})
	c.settle(&LeaderRacksSet{"a"})
	c.wantLeaders("[0 0 1 0]")
	unpin, err := c.planUnpin("pinned")
	applyEncoded(t, c.Metadata, unpin, err)
	c.settle()
	c.wantLeaders("[1 0 0 0]")
}

func TestInvalidRacksAreRejected(t *testing.T) {
	c := newRackedCluster(t, "abc", core.LevelRecovery)
	for racks, says := range map[string]string{"a,x": "known racks: a, b, c", "a,": "a rack name must", "a": "upgrade finalize",
		strings.Repeat("a,", 200): "at most 255", "a b": "comma-separated", "a;b": "comma-separated", "a:b": "comma-separated",
		"a, b": "without spaces"} {
		_, err := c.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 1, Configs: racksSetting(racks)}, topicID(1), down())
		rejected(t, racks, err, proto.CodeInvalidConfig, says)
		_, _, err = c.PlanOperation(&proto.AlterClusterRequest{Action: proto.ClusterActionPreferRacks, LeaderRacks: racks}, down())
		rejected(t, racks, err, proto.CodeInvalidRequest, says)
	}
	rejected(t, "unpin", c.Allowed(&TopicUnpin{}), proto.CodeInvalidRequest, "upgrade finalize")
}

func TestALowerFactorKeepsThePreferredReplica(t *testing.T) {
	c := newRackedCluster(t, "abc", core.LevelHandover)
	c.settle(&LeaderRacksSet{"a"})
	topic := c.create(6, 3, ReplicaUsage{})
	c.settle(&NodeMaintenance{1, true})
	if c.settle(&FactorSet{topic.ID, 2}); c.Node(1).Replicas != 6 {
		t.Errorf("the preferred rack has %d replicas, want 6", c.Node(1).Replicas)
	}
}

func TestPreferencesOutliveTheirRack(t *testing.T) {
	c := newRackedCluster(t, "abcd", core.LevelHandover)
	c.settle(&LeaderRacksSet{"d"})
	topic := c.create(6, 3, ReplicaUsage{})
	c.settle(&TopicAlter{Topic: topic.ID, Set: []Setting{{keyLeaderRacks, "d"}}}, &NodeDecommission{Node: 4})
	c.settle(&NodeRemove{4})
	c.Metadata = restored(t, c.Metadata)
	applyAll(t, c.Metadata, c.PlanMissingDefaults(testDefaults)) // as a new controller does
	grow, _, err := c.PlanAlter(&proto.AlterTopicRequest{Name: topic.Name, Partitions: 9}, down())
	applyEncoded(t, c.Metadata, grow, err)
	if racks := c.create(3, 3, ReplicaUsage{}).Config.LeaderRacks; racks != "d" {
		t.Errorf("the default is %q, want d", racks)
	}
}

// Balancing must end with every leader in its racks, whatever the load, and must not cost a partition a rack.
func TestLoadNeverOutweighsPreferredRacks(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		c := newRackedCluster(t, "abcadbea"[:3+r.IntN(6)], core.LevelHandover)
		for range 4 {
			topic := c.create(1+r.Uint32N(8), uint16(1+r.IntN(3)), ReplicaUsage{})
			for _, p := range topic.Partitions {
				c.sizes[p.ID] = ReplicaUsage{Bytes: gb << r.IntN(6), WriteRate: 1 << r.IntN(28), ReadRate: 1 << r.IntN(28)}
			}
			racks := []string{"", "a", "b", "a,c"}[r.IntN(4)]
			c.settle(&TopicAlter{Topic: topic.ID, Set: []Setting{{keyLeaderRacks, racks}}}, &BalanceSet{On: true})
		}
		c.LeaderAssignments(func(topic *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
			racks := map[string]bool{}
			for _, node := range a.Voters {
				racks[c.Node(node).Rack] = true
			}
			if len(racks) < len(a.Voters) || topic.Config.LeaderRacks != "" && !c.InLeaderRacks(id, a.Leader) {
				t.Errorf("seed %d: got %+v, want distinct racks and a leader in %q", seed, *a, topic.Config.LeaderRacks)
			}
			return true
		})
	}
}
