package balance

import (
	"cmp"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// gainMin is the share of its work that a shard must lose. A smaller gain isn't worth holding requests for.
	gainMin = 0.1
	// idleRate is the number of operations per second below which a shard is idle: about 50 small messages. Its
	// requests then rarely wait for each other. It is low, so that a node is balanced before its load peaks.
	idleRate = 100
	// quietRate is the number of operations per second below which a partition is too quiet to be worth a move.
	// With fewer than 200 in a period, chance alone would change its work by more than gainMin.
	quietRate = 20
	// fullLoad is the load at which a partition counts as filling a core. It is below 1, because the other
	// partitions of a saturated shard take some of the core.
	fullLoad = 0.75
)

// Partition is a replica that has had work.
type Partition struct {
	ID      core.PartitionID
	Shard   core.ShardID
	Leader  bool
	Movable bool
	Load    float32 // its share of one core
	Work    Work
}

func (p *Partition) fillsCore() bool { return p.Load >= fullLoad }

// Move is one step of a plan.
type Move struct {
	Partition core.PartitionID
	To        core.ShardID
}

// Busy reports whether a shard with this work is worth relieving.
func (w Work) Busy() bool { return slices.Min(w.Recent[:]) >= idleRate }

// Plan returns the moves that relieve one shard, or nil if no shard needs or can get relief. After the last move,
// or after one that is refused, the caller asks for a new plan.
//
// A partition that fills a core gets its shard to itself first. Then the leaders' work is evened out, because
// clients wait for it. Last, followers move to even out the total, which leaves the leaders as they are.
func Plan(shards int, partitions []Partition, past Attempts, now int64) []Move {
	n := node{total: make([]Work, shards), leaders: make([]Work, shards), reserved: make([]bool, shards),
		movable: make([][]*Partition, shards), past: past}
	for i := range partitions {
		n.add(&partitions[i], now)
	}
	for _, pass := range []pass{
		{work: n.total, reserved: true, leaders: true, followers: true},
		{work: n.leaders, leaders: true},
		{work: n.total, followers: true},
	} {
		for _, shard := range n.overloaded(pass) {
			for _, long := range []bool{false, true} {
				if moves := n.newRelief(pass, shard, long).find(); moves != nil {
					return moves
				}
			}
		}
	}
	return nil
}

// node is the input of a plan. Its slices are indexed by shard.
type node struct {
	total, leaders []Work
	reserved       []bool // the shard has a partition that fills a core, and gets no others
	movable        [][]*Partition
	past           Attempts
}

// pass says which work is compared, and which partitions move.
type pass struct {
	work               []Work // by shard
	reserved           bool   // it relieves the reserved shards instead of the others
	leaders, followers bool
}

func (n *node) add(p *Partition, now int64) {
	if n.total[p.Shard].add(&p.Work, 1); p.Leader {
		n.leaders[p.Shard].add(&p.Work, 1)
	}
	n.reserved[p.Shard] = n.reserved[p.Shard] || p.fillsCore()
	if p.Movable && p.Work.mean() > 0 && !n.past[p.ID].backingOff(now) {
		n.movable[p.Shard] = append(n.movable[p.Shard], p)
	}
}

// overloaded returns the shards that a pass tries to relieve, busiest first.
func (n *node) overloaded(pass pass) (shards []core.ShardID) {
	var mean float32
	for i := range pass.work {
		mean += pass.work[i].mean() / float32(len(pass.work))
	}
	for i, w := range pass.work {
		matters := w.Busy() && w.mean() >= gainMin*n.total[i].mean() // the leaders may be a small part of the total
		if matters && n.reserved[i] == pass.reserved && (pass.reserved || w.mean() > mean) {
			shards = append(shards, core.ShardID(i))
		}
	}
	slices.SortStableFunc(shards, func(a, b core.ShardID) int { return cmp.Compare(pass.work[b].mean(), pass.work[a].mean()) })
	return shards
}

// relief is a search for the moves that relieve one shard.
type relief struct {
	node   *node
	pass   pass
	source core.ShardID
	long   bool // the long average must gain too, so partitions may move that have had their quickMoves
	limit  Work // for the source, and for each shard that gets a partition

	moves []Move
	work  []Work // by shard, after those moves
}

func (n *node) newRelief(pass pass, source core.ShardID, long bool) *relief {
	r := &relief{node: n, pass: pass, source: source, long: long}
	if r.limit.add(&pass.work[source], 1-gainMin); !long {
		r.limit.Long = math.MaxFloat32
	}
	r.reset()
	return r
}

func (r *relief) reset() { r.moves, r.work = nil, append(r.work[:0], r.pass.work...) }

// find returns the moves, or nil.
func (r *relief) find() []Move {
	if r.pass.reserved {
		r.isolate()
	} else if !r.shed(r.source) && !r.exchange() {
		return nil
	}
	return r.moves
}

// isolate separates the partition that fills the source's core from the others, however little work they have.
// It moves that partition only if none of them can move.
func (r *relief) isolate() {
	candidates := r.candidates(r.source)
	for _, p := range candidates {
		if !p.fillsCore() {
			r.moveIfFits(p)
		}
	}
	if i := slices.IndexFunc(candidates, (*Partition).fillsCore); i >= 0 && r.moves == nil {
		r.moveIfFits(candidates[i])
	}
}

// shed moves partitions off a shard until it is within the limit, and reports whether that worked.
func (r *relief) shed(from core.ShardID) bool {
	to, found := r.lightest(from)
	if !found {
		return false
	}
	// The best partition to move has half of the difference between the two shards.
	best, candidates := float64(r.work[from].mean()-r.work[to].mean())/2, r.candidates(from)
	distance := func(p *Partition) float64 { return math.Abs(float64(p.Work.mean()) - best) }
	slices.SortStableFunc(candidates, func(a, b *Partition) int { return cmp.Compare(distance(a), distance(b)) })
	for _, p := range candidates {
		if r.moveIfFits(p); r.work[from].within(&r.limit) {
			return true
		}
	}
	return false
}

// exchange moves a partition that fits nowhere to the lightest shard, which then sheds some of its own. It
// reports whether that worked.
func (r *relief) exchange() bool {
	for _, p := range r.candidates(r.source) {
		r.reset()
		to, found := r.lightest(r.source)
		if !found {
			break
		}
		if r.move(p, to); r.work[r.source].within(&r.limit) && (r.work[to].within(&r.limit) || r.shed(to)) {
			return true
		}
	}
	return false
}

// candidates returns the partitions that may leave a shard.
func (r *relief) candidates(shard core.ShardID) (list []*Partition) {
	for _, p := range r.node.movable[shard] {
		inPass := p.Leader && r.pass.leaders || !p.Leader && r.pass.followers
		matters := r.pass.reserved || p.Work.mean() >= quietRate // any neighbor of a full core waits for it
		if inPass && matters && (r.long || r.node.past[p.ID].moves < quickMoves) {
			list = append(list, p)
		}
	}
	return list
}

// lightest returns the shard with the least work that may get a partition from another one.
func (r *relief) lightest(from core.ShardID) (shard core.ShardID, found bool) {
	for i := range r.work {
		if i != int(from) && !r.node.reserved[i] && (!found || r.work[i].mean() < r.work[shard].mean()) {
			shard, found = core.ShardID(i), true
		}
	}
	return shard, found
}

// moveIfFits moves a partition to the lightest shard, if that shard stays within the limit.
func (r *relief) moveIfFits(p *Partition) {
	to, found := r.lightest(p.Shard)
	after := r.work[to]
	if after.add(&p.Work, 1); found && after.within(&r.limit) {
		r.move(p, to)
	}
}

func (r *relief) move(p *Partition, to core.ShardID) {
	r.work[p.Shard].add(&p.Work, -1)
	r.work[to].add(&p.Work, 1)
	r.moves = append(r.moves, Move{p.ID, to})
}
