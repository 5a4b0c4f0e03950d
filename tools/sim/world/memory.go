package world

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Pressure gives the nodes of a run a memory pool and ledgers. Without it, their memory is unlimited.
type Pressure struct {
	// Speedup is how much sooner than in a real broker an idle producer can be evicted.
	Speedup  int
	MayEvict func(n *Node, id core.ProducerID, sequence int32) bool
}

const (
	// stateBytes is each node's memory for state, whatever its number of shards.
	stateBytes = 16 << 20
	// guaranteedBytes is the part of it that each kind of state has to itself.
	guaranteedBytes = stateBytes / memory.StateKindShare
)

// nodeMemory is a node's memory in a run with Pressure.
type nodeMemory struct {
	ballast
	heap      simulatedHeap
	StartedAt int64

	plan             *core.MemoryPlan
	pool             *memory.Pool
	poolBallast      memory.Budget
	overdraft        memory.Budget
	overdraftBallast memory.Reservation
	state            *ledger.StateMemory
	pressures        []port.Pressure // by shard
}

// ballast stands for the memory of other users. Like stored state, it is back after a restart.
type ballast struct {
	crowded   bool // every kind of state has used up its guaranteed memory
	inState   int
	overdrawn int // eighths of the pool's overdraft, if inState is not 0
}

// limitMemory creates the next process's pool, as cmd/pulsemq does.
func (n *Node) limitMemory(o *loop.StepOptions) {
	p := n.World.Plan.Pressure
	if p == nil {
		return
	}
	plan := core.PlanMemory(&n.Config)
	plan.State, plan.TieringInState = stateBytes, 0
	n.planHeap(plan, o)
	n.StartedAt, n.plan, n.pool = n.Monotonic(), plan, memory.NewPool(plan.Plan)
	n.state, n.poolBallast = ledger.NewStateMemory(plan, n.Config.Broker.Shards, n.pool), n.pool.Budget(memory.Slabs)
	n.overdraft, n.overdraftBallast = n.pool.Budget(memory.APIReplays), memory.Reservation{}
	n.fillPool()
	n.pressures = make([]port.Pressure, n.Config.Broker.Shards)
	for i := range n.pressures {
		n.pressures[i] = port.Pressure{Ballast: n.shardBallast(), Speedup: p.Speedup,
			MayEvict: func(id core.ProducerID, sequence int32) bool { return p.MayEvict(n, id, sequence) }}
	}
	o.Memory, o.StateMemory, o.DecompressBudget = n.pool, n.state, n.pool.Shared(memory.Decompression)
}

func (n *Node) shardBallast() (u ledger.Usage) {
	for kind := ledger.Partitions; n.crowded && kind <= ledger.Schedules; kind++ {
		u[kind] = guaranteedBytes / len(n.pressures)
	}
	u[ledger.MessageIDs] += n.inState / len(n.pressures)
	return u
}

// fillPool takes the part of the pool that full ledgers don't use, and some of the overdraft.
func (n *Node) fillPool() {
	if n.overdraft.Release(&n.overdraftBallast); n.inState == 0 {
		n.poolBallast.Set(0)
		return
	}
	// Only a reservation from an empty pool uses the overdraft, and only an administrator's can use all of it.
	n.poolBallast.Set(n.plan.Pool)
	bytes, eighth := n.plan.Pool-(stateBytes-LendableBytes), n.plan.Overdraft/8
	for range n.overdrawn {
		if !n.overdraft.Reserve(&n.overdraftBallast, memory.Principal{Admin: true}, eighth) {
			bytes += eighth
		}
	}
	if n.World.Bucket != nil {
		bytes -= n.plan.Tiering
	}
	n.poolBallast.Set(max(0, bytes))
}

// shard returns a shard of the running process.
func (n *Node) shard(i int) *port.Shard { return n.Step.Shard(core.ShardID(i)) }

func (n *Node) setBallast(b ballast) {
	if n.ballast = b; n.State == NodeDown || n.pool == nil {
		return
	}
	n.fillPool()
	for i := range n.pressures {
		for kind, bytes := range n.shardBallast() {
			n.shard(i).Ledger.Add(ledger.StateKind(kind), bytes-n.pressures[i].Ballast[kind])
		}
		n.pressures[i].Ballast = n.shardBallast()
		n.shard(i).TrackMemory()
	}
}

// Crowd leaves the node only the memory that all kinds of state share. A full follower then limits it.
func (n *Node) Crowd() { n.setBallast(ballast{true, n.inState, n.overdrawn}) }

// Squeeze leaves a running node some bytes for state, which may be negative. It also uses up the pool, and
// some eighths of its overdraft.
func (n *Node) Squeeze(room, overdrawn int) {
	if n.Crowd(); n.State == NodeUp {
		n.World.Note("memory fills", int64(n.ID), int64(room), int64(overdrawn))
		n.setBallast(ballast{true, n.inState + n.state.Free() - room, overdrawn})
	}
}

// Relieve undoes Squeeze.
func (n *Node) Relieve() {
	n.World.Note("memory has room", int64(n.ID))
	n.setBallast(ballast{crowded: n.crowded})
}

// FreeMemory removes the ballast of all nodes.
func (w *World) FreeMemory() {
	for _, n := range w.Nodes {
		n.setBallast(ballast{})
	}
}

// StateInUse describes the state of some kinds that the node still holds, or returns "".
func (n *Node) StateInUse(kinds ...ledger.StateKind) string {
	for i := range n.pressures {
		for _, kind := range kinds {
			if used := n.shard(i).Ledger.Used(kind); used != 0 {
				return fmt.Sprintf("leak: shard %d of %v counts %d bytes of state of kind %d", i, n, used, kind)
			}
		}
	}
	return ""
}

// lentForTiering returns what the ledgers borrow from the arenas for tiered storage. A shard keeps that memory for as
// long as it has a tiered partition, and it can exceed the shard's part of the pool.
func (n *Node) lentForTiering() int64 {
	tiering := 0
	for i := range n.pressures {
		tiering += n.shard(i).Ledger.Used(ledger.Tiering)
	}
	if tiering == 0 {
		return 0
	}
	return min(int64(tiering), n.state.Lent())
}

// Reservations describes the memory that the node still holds for clients, or returns "".
func (n *Node) Reservations() string {
	for i, r := range n.reactors {
		if bytes := r.Reserved() + r.Memory.KafkaInput.Used() + r.Memory.Unsent.Used(); bytes != 0 {
			return fmt.Sprintf("leak: reactor %d of %v has reserved %d bytes", i, n, bytes)
		}
	}
	for i := range n.pressures {
		if bytes := n.shard(i).Ledger.Subscribed(); bytes != 0 {
			return fmt.Sprintf("leak: shard %d of %v has %d bytes for subscriptions", i, n, bytes)
		}
	}
	if bytes := n.ArenasLent() - n.lentForTiering(); bytes > 0 {
		return fmt.Sprintf("leak: the arenas of %v still lend %d bytes to the heap", n, bytes)
	}
	for use := range memory.Uses {
		if bytes := n.pool.Borrowed(use); bytes != 0 && use != memory.State {
			return fmt.Sprintf("leak: %v has borrowed %d bytes for %v", n, bytes, use)
		}
	}
	return ""
}
