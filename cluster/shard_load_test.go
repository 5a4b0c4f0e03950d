package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func newShardedCluster(t *testing.T, nodes, shards int) *Metadata {
	m := newTestCluster(t, nodes)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards})
	for i := range m.nodes {
		m.nodes[i].Shards = uint16(shards)
	}
	return m
}

// shardSpread returns the difference in replicas and in leaders between the fullest and the
// emptiest shard of the cluster, for the named topic or, without a name, for all.
func shardSpread(m *Metadata, name string) (replicas, leaders int) {
	held, led := m.newShardLoad(), m.newShardLoad()
	m.byName.all(func(_ string, topic *core.Topic) bool {
		for _, p := range topic.Partitions {
			if name == "" || topic.Name == name {
				led.add(int(p.Leader)-1, p.ID, 1)
				for _, node := range p.Voters {
					held.add(int(node)-1, p.ID, 1)
				}
			}
		}
		return true
	})
	spread := func(load shardLoad) int {
		all := slices.Concat(load...)
		return slices.Max(all) - slices.Min(all)
	}
	return spread(held), spread(led)
}

func TestTopicIsSpreadOverShards(t *testing.T) {
	for shards := 2; shards <= 64; shards++ {
		for factor := uint16(1); factor <= 3; factor++ {
			m := newShardedCluster(t, 3, shards)
			for i, partitions := range []uint32{128, 1, 7, 50, uint32(3 * shards), 300} {
				name := fmt.Sprint("t", i)
				createPlaced(t, m, name, byte(i+1), partitions, factor)
				slack := 0
				if factor < 3 { // nodes with fewer replicas of earlier topics catch up first
					slack = 1
				}
				if replicas, leaders := shardSpread(m, name); replicas > 1+slack || leaders > 2 {
					t.Errorf("%d shards, %d partitions, factor %d: replicas differ by %d and leaders by %d, want at most %d and 2",
						shards, partitions, factor, replicas, leaders, 1+slack)
				}
			}
		}
	}
}

// Nodes take turns, so without the counts per shard, a node would use only every third shard.
func TestSmallTopicsAreSpreadOverShards(t *testing.T) {
	for _, c := range []struct {
		nodes, shards int
		partitions    uint32
		factor        uint16
	}{{3, 24, 1, 3}, {3, 24, 3, 3}, {3, 24, 1, 1}, {3, 12, 4, 3}, {3, 24, 8, 3},
		{3, 12, 16, 3}, {3, 6, 6, 3}, {4, 8, 2, 2}, {6, 16, 8, 3}} {
		m := newShardedCluster(t, c.nodes, c.shards)
		for i := range 6 * c.nodes * c.shards / int(c.partitions) {
			create, err := m.PlanCreate(&proto.CreateTopicRequest{Name: fmt.Sprint("t", i),
				Partitions: c.partitions, Replicas: c.factor}, core.TopicID{1, byte(i), byte(i >> 8)},
				testRules)
			if err != nil {
				t.Fatal(err)
			}
			applyAll(t, m, create)
		}
		if replicas, leaders := shardSpread(m, ""); replicas > 1 || leaders > 2 {
			t.Errorf("%+v: replicas differ by %d and leaders by %d, want at most 1 and 2", c, replicas,
				leaders)
		}
	}
}

// assignLeaders gives partitions new leaders.
func assignLeaders(t *testing.T, m *Metadata, moves []Move) {
	leaderChange, active := &PartitionsAssignLeaders{}, &PartitionsActive{}
	for _, move := range moves {
		id := move.Partition()
		leaderChange.Items = append(leaderChange.Items, LeaderChange{id, move.Epoch + 1, move.Transferee, move.Voters})
		active.Items = append(active.Items, Active{id, move.Epoch + 1})
	}
	applyAll(t, m, leaderChange, active)
}

// Node 1 fails, and its partitions elect leaders at random. Then it returns.
func TestBalancingSpreadsLeadersOverShards(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for shards := 2; shards <= 64; shards++ {
		for _, partitions := range []uint32{128, 300} {
			m := newShardedCluster(t, 3, shards)
			topic := createPlaced(t, m, "t", 1, partitions, 3)
			var failover []Move
			for i := range topic.Partitions {
				if a := m.leaderAssignment(&topic.Partitions[i]); a.Leader == 1 {
					failover = append(failover, Move{Topic: topic, Number: core.PartitionNumber(i),
						LeaderAssignment: a, Transferee: core.NodeID(2 + random.IntN(2))})
				}
			}
			assignLeaders(t, m, failover)
			assignLeaders(t, m, m.Transfers(Rules{}.Conditions(), true))
			again := m.Transfers(Rules{}.Conditions(), true)
			if _, leaders := shardSpread(m, "t"); leaders > 2 || len(again) > 0 {
				t.Errorf("%d shards, %d partitions: leaders differ by %d and %d transfers remain, want at most 2 and none",
					shards, partitions, leaders, len(again))
			}
		}
	}
}

// Spreading over shards must not cost the balance between nodes, even if their shard counts differ.
func TestNodesStayBalancedWithShards(t *testing.T) {
	for _, nodes := range []int{3, 4, 5, 6, 9, 12, 71} {
		for _, partitions := range []int{nodes, 3 * nodes, 128} {
			for _, mixed := range []bool{false, true} {
				var spread [2]int
				for i, shards := range []int{1, 16} {
					m := newShardedCluster(t, nodes, shards)
					if mixed && shards > 1 {
						m.nodes[0].Shards, m.nodes[1].Shards = 1, 6
					}
					createPlaced(t, m, "t", 1, uint32(partitions), 3)
					var leaders []int
					for _, n := range m.nodes {
						leaders = append(leaders, n.Leaders)
					}
					spread[i] = slices.Max(leaders) - slices.Min(leaders)
				}
				if spread[1] > spread[0] {
					t.Errorf("%d nodes, %d partitions, mixed %v: leaders per node differ by %d, want at most %d as with one shard",
						nodes, partitions, mixed, spread[1], spread[0])
				}
			}
		}
	}
}

func TestPlacementIgnoresShardsBeforeFinalizing(t *testing.T) {
	m := newTestCluster(t, 3)
	for i := range m.nodes {
		m.nodes[i].Shards = 24
	}
	for i, p := range createPlaced(t, m, "t", 1, 48, 3).Partitions {
		if id, leader := core.PartitionIDFirst+core.PartitionID(i), core.NodeID(i%3+1); p.ID != id ||
			p.Leader != leader {
			t.Fatalf("partition %d has ID %d and leader %d, want %d and %d", i, p.ID, p.Leader, id, leader)
		}
	}
}

// Each queue is created after a retry topic and its dead-letter topic, which stay idle.
func TestNodesLeadEquallyManyQueues(t *testing.T) {
	for nodes := 2; nodes <= 5; nodes++ {
		m, queues := newShardedCluster(t, nodes, 4), map[core.NodeID]int{}
		m.featureLevel = core.LevelProgress
		for i := range 8 * nodes {
			createPlaced(t, m, fmt.Sprint("retry", i), byte(3*i+1), 1, uint16(nodes))
			deadLetters := createPlaced(t, m, fmt.Sprint("dead", i), byte(3*i+2), 1, uint16(nodes))
			command, err := m.PlanCreate(&proto.CreateTopicRequest{Name: fmt.Sprint("queue", i), Partitions: 1, Replicas: uint16(nodes),
				Configs: []proto.TopicConfig{{Key: "dead.letter.topic", Value: deadLetters.Name}}}, topicID(byte(3*i+3)), testRules)
			if err != nil {
				t.Fatal(err)
			}
			change, err := m.Apply(command)
			if err != nil {
				t.Fatal(err)
			}
			queues[change.Topic.Partitions[0].Leader]++
		}
		for _, n := range m.Nodes() {
			if queues[n.ID] != 8 || n.Leaders < 23 || n.Leaders > 25 {
				t.Errorf("node %d of %d leads %d queues and %d partitions, want 8 and about 24", n.ID, nodes, queues[n.ID], n.Leaders)
			}
		}
	}
}
