package balance

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

const (
	minute = 6 // periods
	hour   = 60 * minute
)

// model is a node that follows its plans. A partition's ID is its index.
type model struct {
	t          *testing.T
	shards     int
	partitions []Partition
	histories  []History
	past       Attempts
	period     int32

	refuses         func(core.PartitionID) bool
	moves, refusals int
}

// newModel returns a node of movable leaders on the given shards.
func newModel(t *testing.T, shards int, placement ...int) *model {
	m := &model{t: t, shards: shards, histories: make([]History, len(placement)), past: Attempts{},
		refuses: func(core.PartitionID) bool { return false }}
	for id, shard := range placement {
		m.partitions = append(m.partitions, Partition{ID: core.PartitionID(id), Shard: core.ShardID(shard), Leader: true, Movable: true})
	}
	return m
}

func randomModel(t *testing.T, r *rand.Rand) (m *model, rates []float32) {
	shards := 2 + r.IntN(7)
	placement, used := make([]int, 1+r.IntN(10*shards)), 1+r.IntN(shards)
	for i := range placement {
		placement[i], rates = r.IntN(used), append(rates, 100+1000*float32(r.ExpFloat64()))
	}
	return newModel(t, shards, placement...), rates
}

func steady(rates ...float32) func(int) float32 { return func(id int) float32 { return rates[id] } }

func equal(int) float32 { return 1000 }

// run applies a load for some periods, and returns the number of moves.
func (m *model) run(periods int, rate func(id int) float32) int {
	before := m.moves
	for range periods {
		for id := range m.partitions {
			m.histories[id].Add(m.period, 10*rate(id))
			m.partitions[id].Work = m.histories[id].Before(m.period + 1)
		}
		m.period++
		for rounds := 0; m.round(); rounds++ {
			if rounds > 1000 {
				m.t.Fatalf("the plans don't end: %+v", m.partitions)
			}
		}
	}
	return m.moves - before
}

// round follows one plan, and reports whether there was one.
func (m *model) round() bool {
	now := int64(m.period) * Period
	m.past.Forget(now)
	plan := Plan(m.shards, m.partitions, m.past, now)
	for _, move := range plan {
		p, refused := &m.partitions[move.Partition], m.refuses(move.Partition)
		if !p.Movable || p.Shard == move.To {
			m.t.Fatalf("%+v can't move to shard %d", p, move.To)
		}
		if m.past.Record(p.ID, !refused, now); refused {
			m.refusals++
			break
		}
		p.Shard = move.To
		m.moves++
	}
	return plan != nil
}

func (m *model) work(leadersOnly bool) []float32 {
	work := make([]float32, m.shards)
	for _, p := range m.partitions {
		if p.Leader || !leadersOnly {
			work[p.Shard] += p.Work.Recent[0]
		}
	}
	return work
}

func (m *model) want(work ...float32) {
	m.t.Helper()
	if got := m.work(false); !slices.Equal(got, work) {
		m.t.Errorf("the shards have the work %v, want %v", got, work)
	}
}

func sum(list []float32) (total float32) {
	for _, value := range list {
		total += value
	}
	return total
}

func forSeeds(t *testing.T, seeds uint64, test func(*rand.Rand)) {
	for seed := range seeds {
		if test(rand.New(rand.NewPCG(seed, 0))); t.Failed() {
			t.Fatalf("seed %d failed", seed)
		}
	}
}

func TestASteadyLoadIsBalancedAndThenStays(t *testing.T) {
	forSeeds(t, 500, func(r *rand.Rand) {
		m, rates := randomModel(t, r)
		m.run(Periods, steady(rates...))
		// Otherwise, the lightest shard could take any partition.
		work := m.work(false)
		if limit := (sum(work)/float32(m.shards) + slices.Max(rates)) / (1 - gainMin); slices.Max(work) > limit {
			t.Errorf("the shards have the work %v, want at most %.0f", work, limit)
		}
		if moves := m.run(2*minute, steady(rates...)); moves > 0 {
			t.Errorf("%d more moves followed", moves)
		}
	})
}

func TestEqualPartitionsEndUpEven(t *testing.T) {
	forSeeds(t, 200, func(r *rand.Rand) {
		shards, each := 2+r.IntN(15), 1+r.IntN(20)
		placement, used := make([]int, shards*each), 1+r.IntN(shards)
		for i := range placement {
			placement[i] = r.IntN(used)
		}
		m := newModel(t, shards, placement...)
		moves := m.run(Periods, equal)
		if work := m.work(false); slices.Max(work) > 1.12*1000*float32(each) || moves > len(placement) {
			t.Errorf("%d moves left the work %v, want %d partitions on each shard", moves, work, each)
		}
	})
}

func TestEveryMixOfRolesComesToRest(t *testing.T) {
	forSeeds(t, 1000, func(r *rand.Rand) {
		m, rates := randomModel(t, r)
		for id := range m.partitions {
			p := &m.partitions[id]
			if p.Leader, p.Movable = r.IntN(3) == 0, r.IntN(8) > 0; r.IntN(20) == 0 {
				p.Load, rates[id] = 1, 10*rates[id]
			}
		}
		m.run(Periods, steady(rates...))
		if moves := m.run(minute, steady(rates...)); moves > 0 {
			t.Errorf("%d more moves followed", moves)
		}
	})
}

func TestLeadersAndTheTotalAreBothEvenedOut(t *testing.T) {
	m := newModel(t, 2, 0, 0, 1, 1, 1, 1)
	for id := 2; id < 6; id++ {
		m.partitions[id].Leader = false
	}
	m.run(Periods, steady(2000, 2000, 1000, 1000, 1000, 1000))
	if m.want(4000, 4000); !slices.Equal(m.work(true), []float32{2000, 2000}) {
		t.Errorf("the leaders have the work %v, want one on each shard", m.work(true))
	}
}

func TestPartitionsAreExchangedIfNoSingleMoveHelps(t *testing.T) {
	m := newModel(t, 2, 0, 0, 1, 1)
	m.run(Periods, steady(500, 500, 300, 300))
	m.want(800, 800)
}

func TestNothingMovesWithoutAGoodReason(t *testing.T) {
	for name, c := range map[string]struct {
		shards    int
		placement []int
		rates     []float32
	}{
		"an idle node":       {2, []int{0, 0}, []float32{4, 4}},
		"a nearly idle node": {2, []int{0, 0}, []float32{40, 40}},
		"quiet partitions":   {2, make([]int, 40), slices.Repeat([]float32{4}, 40)},
		"a small gain":       {2, []int{0, 0}, []float32{1000, 50}},
		"an odd number":      {2, []int{0, 0, 1}, []float32{1000, 1000, 1000}},
		"below the average":  {3, []int{0, 1, 1}, []float32{9000, 100, 100}},
		"one shard":          {1, []int{0, 0}, []float32{1000, 1000}},
	} {
		if moves := newModel(t, c.shards, c.placement...).run(hour, steady(c.rates...)); moves > 0 {
			t.Errorf("%s: got %d moves, want none", name, moves)
		}
	}
}

func TestShortBurstsMoveNothing(t *testing.T) {
	m := newModel(t, 2, 0, 0, 1, 1)
	moves := m.run(hour, func(id int) float32 {
		if id < 2 && m.period%minute < Periods-1 {
			return 100_000
		}
		return 1000
	})
	if moves > 0 {
		t.Errorf("got %d moves, want none", moves)
	}
}

// noisy returns rates that vary by up to the given share in each period.
func noisy(r *rand.Rand, share float32, rate func(int) float32) func(int) float32 {
	return func(id int) float32 { return rate(id) * (1 + share*(2*r.Float32()-1)) }
}

func TestNoiseMovesNothingOnABalancedNode(t *testing.T) {
	forSeeds(t, 10, func(r *rand.Rand) {
		m := newModel(t, 4, 0, 0, 1, 1, 2, 2, 3, 3)
		if moves := m.run(hour, noisy(r, 0.2, equal)); moves > 0 {
			t.Errorf("got %d moves, want none", moves)
		}
	})
}

func TestEvenExtremeNoiseStopsMovingPartitions(t *testing.T) {
	forSeeds(t, 5, func(r *rand.Rand) {
		m, rates := randomModel(t, r)
		load := noisy(r, 1, steady(rates...))
		first, later := m.run(12*hour, load), m.run(4*hour, load)
		if first > (quickMoves+1)*len(rates) || later > 0 {
			t.Errorf("%d partitions made %d moves and then %d more, want a few each and then none", len(rates), first, later)
		}
	})
}

// Any two of the three partitions are busy together at some time, so no placement suits every phase.
func TestARotatingLoadDoesNotOscillate(t *testing.T) {
	for _, phase := range []int32{Periods, minute, 5 * minute} {
		m := newModel(t, 2, 0, 0, 1)
		rotating := func(id int) float32 { return 1000 * float32(min(1, (int32(id)+m.period/phase)%3)) }
		first, later := m.run(2*hour, rotating), m.run(20*hour, rotating)
		if first == 0 || first > 3*(quickMoves+1) || later > 0 {
			t.Errorf("with phases of %d periods, got %d moves and then %d more, want a few and then none", phase, first, later)
		}
	}
}

func TestALastingChangeMovesEvenPartitionsThatHaveMovedOften(t *testing.T) {
	m := newModel(t, 2, 0, 0, 1, 1)
	for id := range 4 * quickMoves {
		m.past.Record(core.PartitionID(id%4), true, 0)
	}
	m.run(5*hour, equal)
	if moves := m.run(minute, steady(1000, 1000, 0, 0)); moves > 0 {
		t.Errorf("got %d moves in the first minute, want none", moves)
	}
	m.run(hour, steady(1000, 1000, 0, 0))
	m.want(1000, 1000)
}

func TestAPartitionThatFillsACoreEndsUpAlone(t *testing.T) {
	forSeeds(t, 200, func(r *rand.Rand) {
		m, rates := randomModel(t, r)
		for id := range m.partitions {
			m.partitions[id].Leader = r.IntN(2) == 0
		}
		hot := &m.partitions[0]
		hot.Load, rates[0] = 0.9, 20*sum(rates)
		if m.run(Periods, steady(rates...)); m.work(false)[hot.Shard] != hot.Work.Recent[0] {
			t.Errorf("shard %d has more than its partition's work of %.0f: %v", hot.Shard, rates[0], m.work(false))
		}
	})
}

func TestAPartitionThatFillsACoreLeavesOneThatCannotMove(t *testing.T) {
	m := newModel(t, 2, 0, 0, 1)
	m.partitions[0].Load, m.partitions[1].Movable = 0.8, false
	m.run(Periods, steady(8000, 2000, 500))
	m.want(2500, 8000)
}

func TestARefusedMoveBlocksNoOtherAndIsRetriedRarely(t *testing.T) {
	m := newModel(t, 3, 0, 0, 0)
	m.refuses = func(id core.PartitionID) bool { return id != 2 }
	m.run(Periods, equal)
	m.want(2000, 1000, 0)
	if m.run(hour, equal); m.refusals > 2*8 {
		t.Errorf("two partitions were refused %d times in an hour, want at most 8 times each", m.refusals)
	}
	m.refuses = func(core.PartitionID) bool { return false }
	m.run(hour, equal)
	m.want(1000, 1000, 1000)
}

func TestAHistoryCountsPeriodsWithoutWorkAsZero(t *testing.T) {
	var h History
	h.Add(7, 100)
	h.Add(8, 150)
	h.Add(8, 50)
	for period, want := range map[int32][Periods]float32{8: {10}, 9: {20, 10}, 10: {0, 20, 10}, 11: {0, 0, 20}, 12: {}} {
		if got := h.Before(period).Recent; got != want {
			t.Errorf("before period %d, got the rates %v, want %v", period, got, want)
		}
	}
}
