package cluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const gb = int64(1e9)

// measuredCluster is metadata whose nodes report their usage.
type measuredCluster struct {
	*Metadata
	t               testing.TB
	sizes           map[core.PartitionID]ReplicaUsage
	disks, memories map[core.NodeID]int64 // unlimited if absent
	down            []core.NodeID
	copied          int64
}

func newMeasuredCluster(t testing.TB, nodes int) *measuredCluster {
	c := &measuredCluster{Metadata: newTestMetadata(t), t: t, sizes: map[core.PartitionID]ReplicaUsage{},
		disks: map[core.NodeID]int64{}, memories: map[core.NodeID]int64{}}
	applyAll(t, c.Metadata, &FeatureFinalize{core.LevelOperations})
	applyAll(t, c.Metadata, &NodeRemove{1}) // it is registered, but has not started
	c.retired = nil
	c.grow(nodes, core.Listener{Name: "public"})
	return c
}

func (c *measuredCluster) grow(nodes int, listeners ...core.Listener) {
	for len(c.nodes) < nodes {
		start := nodeStart(len(c.nodes)+1, "")
		start.Level, start.Shards, start.Listeners = core.LevelOperations, 1, listeners
		applyAll(c.t, c.Metadata, start)
	}
}

func (c *measuredCluster) join(nodes int) { c.grow(nodes, c.nodes[0].Listeners...) }

func (c *measuredCluster) create(partitions uint32, replicas uint16, each ReplicaUsage) *core.Topic {
	name := fmt.Sprintf("t%03d", c.byName.size)
	command, err := c.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: partitions, Replicas: replicas},
		topicID(byte(c.byName.size+1)), c.rules())
	if err != nil {
		c.t.Fatal(err)
	}
	applyAll(c.t, c.Metadata, command)
	topic, active := c.View().TopicByName(name), &PartitionsActive{}
	for _, p := range topic.Partitions {
		c.sizes[p.ID], active.Items = each, append(active.Items, Active{p.ID, p.LeaderEpoch})
	}
	applyAll(c.t, c.Metadata, active)
	return topic
}

// rules returns the reports for the current placement.
func (c *measuredCluster) rules() Rules {
	rules := down(c.down...)
	rules.Usage = Usage{}
	for _, n := range c.nodes {
		disk, memory := c.disks[n.ID], c.memories[n.ID]
		s := ShardUsage{DirectoryID: n.DirectoryID, Disk: Space{disk, disk}, DiskReserve: disk / 10, Memory: Space{memory, memory}}
		c.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
			if r := c.sizes[id]; slices.Contains(a.Voters, n.ID) {
				if r.Partition = id; a.Leader != n.ID {
					r.ReadRate = 0
				}
				s.Replicas = append(s.Replicas, r)
				s.Disk.Free -= r.Bytes
				s.Memory.Free -= int64(r.Memory)
			}
			return true
		})
		rules.Usage.Record(c.Metadata, n.ID, 0, &s)
	}
	return rules
}

// settle carries out all moves, and returns those that don't fit.
func (c *measuredCluster) settle(commands ...Command) []BlockedMove {
	applyAll(c.t, c.Metadata, commands...)
	for range 50 {
		conditions := c.rules().Conditions()
		o := c.Moves(conditions)
		if len(o.Moves) == 0 {
			o = c.Pending(conditions)
		}
		if len(o.Moves) == 0 && c.balancing {
			o.Moves = c.Exchanges(conditions)
		}
		if len(o.Moves) == 0 {
			applyAll(c.t, c.Metadata, &BalanceSet{})
			return o.Blocked
		}
		for _, move := range o.Moves {
			next := LeaderChange{move.Partition(), move.Epoch + 1, cmp.Or(move.Transferee, move.Leader), move.To}
			if !slices.Contains(move.To, next.Leader) {
				// The controller prefers a voter that stays to a new replica.
				next.Leader = move.To[max(0, slices.IndexFunc(move.To, func(id core.NodeID) bool { return slices.Contains(move.Voters, id) }))]
			}
			if move.Transferee == 0 {
				c.copied += c.sizes[next.Partition].Bytes
			}
			applyAll(c.t, c.Metadata, &PartitionsAssignLeaders{[]LeaderChange{next}},
				&PartitionsActive{[]Active{{next.Partition, next.Epoch}}})
		}
	}
	c.t.Fatal("the moves never end")
	return nil
}

func (c *measuredCluster) wantLoads(want string) {
	c.t.Helper()
	if got := loads(c.Metadata); !strings.HasSuffix(got, want) {
		c.t.Fatalf("the nodes' leaders/replicas are %s, want them to end in %s", got, want)
	}
}

func TestADrainStartsOnlyTheCopiesThatFit(t *testing.T) {
	c := newMeasuredCluster(t, 4)
	c.create(16, 3, ReplicaUsage{Bytes: gb})
	c.disks = map[core.NodeID]int64{1: 15 * gb, 2: 15 * gb, 3: 15 * gb} // each has room for one more
	drain := &NodeDrain{4, true}
	o := c.Preview(drain, c.rules().Conditions())
	if len(o.Blocked) != 9 || !strings.Contains(o.Blocked[0].Reason, "needs 1016.8 MB of disk space") {
		t.Fatalf("want nine copies blocked by disk space, got %v", o.Blocked)
	}
	for _, move := range o.Moves[:3] {
		applyAll(t, c.Metadata, &PartitionsPlan{[]Plan{{move.Partition(), move.To}}})
	}
	if _, _, err := c.PlanOperation(&proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: "t000",
		Partition: uint32(o.Blocked[0].Number), Replicas: []uint32{1, 2, 3}}, c.rules()); err == nil {
		t.Error("an operator's move got the space of a running copy")
	}
	c.settle(drain)
	c.wantLoads("/13 0/9")
	clear(c.disks)
	c.settle()
	c.wantLoads("/16 0/0")
}

func TestANewTopicAvoidsFullNodesWhileOthersHaveRoom(t *testing.T) {
	c := newMeasuredCluster(t, 5)
	c.create(5, 1, ReplicaUsage{Bytes: gb, Memory: 1e6})
	c.disks[4], c.memories[5] = gb, 1e6
	c.create(6, 3, ReplicaUsage{})
	c.wantLoads("3/7 1/1 1/1")
	if got := c.create(1, 5, ReplicaUsage{}).Partitions[0].Voters; len(got) != 5 {
		t.Errorf("a partition with five replicas is on %v", got)
	}
}

func TestANewTopicHasEvenLeadersWhicheverNodesAreCrowded(t *testing.T) {
	for crowded := range 1 << 3 {
		c := newMeasuredCluster(t, 3)
		c.create(3, 1, ReplicaUsage{Bytes: 85 * gb})
		for i := range 3 {
			if crowded&(1<<i) != 0 {
				c.disks[core.NodeID(i+1)] = 100 * gb
			}
		}
		c.create(6, 2, ReplicaUsage{})
		c.wantLoads("3/5 3/5 3/5")
	}
}

func TestAPlanThatKeepsOnlyADrainingFollowerIsReplaced(t *testing.T) {
	c := newMeasuredCluster(t, 3)
	topic := c.create(1, 3, ReplicaUsage{})
	p := topic.Partitions[0]
	follower := p.Leader%3 + 1
	applyAll(t, c.Metadata, &FactorSet{topic.ID, 1}, &NodeDecommission{follower},
		&PartitionsPlan{[]Plan{{p.ID, []core.NodeID{follower}}}})
	if moves := c.Moves(c.rules().Conditions()).Moves; len(moves) != 1 || !slices.Equal(moves[0].To, []core.NodeID{p.Leader}) {
		t.Errorf("got %+v, want one move that keeps the leader's replica", moves)
	}
}

func TestASmallNodeGetsOnlyWhatFits(t *testing.T) {
	c := newMeasuredCluster(t, 3)
	c.create(20, 3, ReplicaUsage{Bytes: gb, Memory: 10e6})
	c.memories[4] = 30e6
	c.join(4)
	if blocked := c.settle(); len(blocked) != 1 || !strings.Contains(blocked[0].Reason, "of memory, and node 4") {
		t.Errorf("want the memory of node 4 named once, got %v", blocked)
	}
	c.wantLoads("/2")
	c.disks[5] = 11 * gb
	c.join(5)
	c.settle()
	c.wantLoads("/8")
}

func TestAMissingReplicaIsRebuiltAlthoughMemoryIsTight(t *testing.T) {
	c := newMeasuredCluster(t, 3)
	c.create(10, 3, ReplicaUsage{Memory: 10e6})
	c.memories[4], c.down = 100e6, []core.NodeID{3}
	c.join(4)
	c.settle(&NodeDecommission{3})
	c.wantLoads("/10")
}

func TestANewNodeGetsBusyPartitions(t *testing.T) {
	for _, busy := range []ReplicaUsage{{Bytes: gb}, {WriteRate: 1e6}} {
		c := newMeasuredCluster(t, 3)
		for _, each := range append(make([]ReplicaUsage, 8), busy, busy, busy, busy) {
			c.create(1, 3, each)
		}
		c.join(4)
		c.settle()
		c.wantLoads("3/9 3/9 3/9 3/9")
		if u := c.rules().Usage; u[4][0].total != u[1][0].total {
			t.Errorf("the new node has the load %v, and an old one %v", u[4][0].total, u[1][0].total)
		}
	}
}

// Sizes and rates are skewed, and independent of each other.
func TestJoinsBringEveryNodeNearTheMeanWithFewMoves(t *testing.T) {
	for seed := range uint64(30) {
		random, c := rand.New(rand.NewPCG(seed, 0)), newMeasuredCluster(t, 3)
		skewed := func(most int64) int64 { return most / (4 + random.Int64N(100)) }
		for c.partitions < 120 {
			for _, p := range c.create(1+random.Uint32N(20), 3, ReplicaUsage{}).Partitions {
				c.sizes[p.ID] = ReplicaUsage{Bytes: skewed(100 * gb), WriteRate: uint32(skewed(1e8)), ReadRate: uint32(skewed(1e8))}
			}
		}
		for _, size := range []int{4, 6, 12} {
			added := size - len(c.nodes)
			c.copied = 0
			c.join(size)
			c.settle()
			p := c.planner(c.rules().Conditions())
			p.measure()
			for at, l := range p.spread.nodes {
				for i, mean := range p.spread.mean {
					if share := l[i] / mean; share < 0.8 || share > 1.2 {
						t.Errorf("seed %d: node %d of %d has %.2f of the mean in measure %d", seed, at+1, size, share, i)
					}
				}
			}
			if ratio := float64(c.copied) / (p.spread.mean[stored] * float64(added)); ratio > 1.2 {
				t.Errorf("seed %d: growing to %d nodes copied %.2f times the new nodes' share", seed, size, ratio)
			}
		}
	}
}

func TestARestartMovesNothingHoweverUnevenTheLoad(t *testing.T) {
	c := newMeasuredCluster(t, 4)
	for _, p := range c.create(16, 1, ReplicaUsage{}).Partitions {
		c.sizes[p.ID] = ReplicaUsage{Bytes: gb << p.Leader}
	}
	restart := nodeStart(2, "")
	restart.Start, restart.Level, restart.Shards, restart.Listeners = 3, core.LevelOperations, 1, c.nodes[0].Listeners
	if c.settle(restart, &FeatureFinalize{core.LevelOperations}); c.copied > 0 {
		t.Errorf("%d bytes were copied", c.copied)
	}
	if c.settle(&BalanceSet{true}); c.copied == 0 {
		t.Error("balancing copied nothing either")
	}
}

func TestMaintenanceMovesOnlyLeaders(t *testing.T) {
	c := newMeasuredCluster(t, 4)
	c.create(12, 3, ReplicaUsage{Bytes: gb})
	c.settle(&NodeMaintenance{4, true})
	c.Metadata = restored(t, c.Metadata)
	c.create(4, 3, ReplicaUsage{})
	c.create(3, 1, ReplicaUsage{})
	if c.wantLoads("0/12"); c.copied > 0 {
		t.Errorf("%d bytes were copied", c.copied)
	}
	c.join(5)
	if c.settle(); c.Node(5).Leaders == 0 || c.Node(4).Leaders > 0 {
		t.Errorf("a join during maintenance ends in %s", loads(c.Metadata))
	}
	if _, err := newTestCluster(t, 3).Apply(&NodeMaintenance{1, true}); err == nil {
		t.Error("the command was accepted at a feature level that older releases run")
	}
}

func TestANodeWithoutAListenerLeadsNothing(t *testing.T) {
	c := newMeasuredCluster(t, 3)
	c.create(4, 3, ReplicaUsage{})
	c.create(4, 1, ReplicaUsage{})
	c.grow(4)
	c.settle()
	c.wantLoads("0/3")
	if err := c.checkMayLead(4); err == nil || !strings.Contains(err.Text, "public") {
		t.Errorf("want a transfer rejected because of the listener, got %v", err)
	}
}

func TestUsageReports(t *testing.T) {
	c, u := newMeasuredCluster(t, 1), Usage{}
	var s ShardUsage
	for i := range reportedReplicasMax + 1 {
		s.Replicas = append(s.Replicas, ReplicaUsage{Partition: core.PartitionID(i), Bytes: int64(i)})
	}
	if s.Truncate(); s.Replicas[0].Partition != 1 {
		t.Errorf("the list starts with %+v, want only the smallest replica dropped", s.Replicas[0])
	}
	if u.Record(c.Metadata, 1, 0, &s); u.Covers(c.Node(1)) {
		t.Error("the report of another data directory counts")
	}
}

func TestLeadersAreExchangedIfNoSingleTransferHelps(t *testing.T) {
	c := newMeasuredCluster(t, 2)
	for _, p := range c.create(4, 2, ReplicaUsage{}).Partitions {
		c.sizes[p.ID] = ReplicaUsage{WriteRate: 1e6 + 2e6*uint32(p.Leader)}
	}
	conditions := c.rules().Conditions()
	if single, moves := c.Transfers(conditions, true), c.Exchanges(conditions); len(single) > 0 || len(moves) != 2 {
		t.Errorf("got %d transfers and an exchange of %d leaders, want only an exchange of two", len(single), len(moves))
	}
	if o := c.Preview(&BalanceSet{true}, conditions); len(o.Moves) != 2 {
		t.Errorf("the dry run lists %d moves, want the exchange", len(o.Moves))
	}
}
