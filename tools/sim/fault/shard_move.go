package fault

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// shardFault is a power cut in the middle of a move between shards. The moves themselves are part of most runs.
const shardFault = "shard"

// moveTurnsMax is a little more than the number of a node's turns that a move takes from the log's detachment on.
const moveTurnsMax = 16

var (
	shardMoves          = world.NewCounterGroup("moves between shards")
	countShardMoves     = shardMoves.Add("finished")
	countRefusedMoves   = shardMoves.Add("refused or canceled")
	countCutsInTransit  = shardMoves.Add("power cuts in transit")
	countCutsAroundMove = shardMoves.Add("other power cuts")
)

// beginShardMoves keeps moving partitions between shards until the world is healed.
func (c *Injector) beginShardMoves() {
	if c.Only != nil && !c.Has(shardFault) || c.Only == nil && c.Chance(4) {
		return
	}
	c.Repeat(1e6, world.Pick[int64](c.World, 20e6, 100e6, 500e6), func() { c.moveShard(world.Pick(c.World, c.Nodes...)) })
}

// moveShard asks a node to move a random partition to another shard, and reports whether it could ask.
func (c *Injector) moveShard(n *world.Node) bool {
	if n.State != world.NodeUp || n.Config.Broker.Shards == 1 {
		return false
	}
	var ids []core.PartitionID
	n.Step.Views.Load().TopicsAfter("", func(t *core.Topic) bool {
		for i := 0; i < len(t.Partitions) && !core.IsCoordinatorTopic(t.Name); i++ {
			ids = append(ids, t.Partitions[i].ID)
		}
		return true
	})
	if len(ids) == 0 {
		return false
	}
	id, shards := world.Pick(c.World, ids...), n.Config.Broker.Shards
	to := core.ShardID((int(n.Step.ShardOf(id)) + 1 + c.Random.IntN(shards-1)) % shards)
	c.Note("move to shard", int64(n.ID), int64(id), int64(to))
	n.Step.MovePartition(id, to, func(moved bool) {
		if moved {
			c.Count(countShardMoves)
		} else {
			c.Count(countRefusedMoves)
		}
	})
	return true
}

// cutMove starts a move, and cuts the node's power after a random number of turns. It counts them from the request,
// or from the moment at which the log leaves its shard.
func (c *Injector) cutMove(n *world.Node) {
	if !c.moveShard(n) {
		return
	}
	c.pendingCut = pendingCut{node: n, life: n.Life, turns: c.Random.IntN(moveTurnsMax)}
	if !c.Chance(4) {
		c.pendingCut.version = n.Step.Views.Shards.Version() | 1
	}
}

// pendingCut is a power cut that waits for a step of a move.
type pendingCut struct {
	node    *world.Node
	life    int
	version uint64 // of the node's shard map, from which the turns count
	turns   int
}

// countTurn is called after each turn of a shard.
func (c *Injector) countTurn(n *world.Node) {
	cut := &c.pendingCut
	if cut.node != n || cut.life != n.Life || n.Step.Views.Shards.Version() < cut.version {
		return
	}
	if cut.turns--; cut.turns >= 0 {
		return
	}
	life := cut.life
	*cut = pendingCut{}
	c.After(1, func() {
		if n.Life != life || !c.FaultsOn {
			return
		}
		if n.Step.Views.Shards.Version()%2 == 1 {
			c.Count(countCutsInTransit)
		} else {
			c.Count(countCutsAroundMove)
		}
		c.cutPower(n)
	})
}
