package core

import (
	"fmt"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core/memory"
)

// planned returns the configuration with the given settings, or false if the broker rejects it.
func planned(cpus int, settings string) (Config, bool) {
	var all []Setting
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		all = append(all, Setting{Key: key, Value: value})
	}
	c, errs := ParseConfig(all, Machine{CPUs: cpus, MemoryBytes: GiB})
	return c, len(errs) == 0
}

var memoryVariants = []string{"", "cluster.listen=127.0.0.1:9091",
	"tls.cert-file=c tls.key-file=k",
	"cluster.listen=127.0.0.1:9091 tls.cert-file=c tls.key-file=k network.plaintext=true"}

// mostGranted returns the broker's memory when its state and connections are at their limits, and then every kind of
// client has reserved from every budget until it was rejected. The first use gets the pool. The result excludes each client's
// essential amounts (see ADR 10).
func mostGranted(p *MemoryPlan, first memory.Use) int {
	pool := memory.NewPool(p.Plan)
	state, connections := pool.Budget(memory.State), pool.Budget(memory.Connections)
	state.Set(max(0, p.State+p.TransactionalIDs-p.IngestLendable))
	connections.Guaranteed *= p.process.Reactors
	connections.Set(p.Connections * p.ConnectionBytes)
	return p.outsideBudgets() + state.Used() + connections.Used() + drainBudgets(p, pool, first)
}

// mostGrantedLate is like mostGranted for the worst order. Requests empty the pool, state grows for as long as it is
// admitted, requests take the overdraft, and the connections come last. The arenas then shrink as far as they can.
func mostGrantedLate(p *MemoryPlan, first memory.Use) int {
	pool := memory.NewPool(p.Plan)
	requests, state := pool.Budget(memory.Slabs), pool.Budget(memory.State)
	requests.Set(p.Pool)
	existing := p.State / memory.StateOverdraftShare
	for step := existing / 64; pool.StateRoom(existing) >= step && state.Used() < p.State; {
		state.Set(state.Used() + step)
	}
	heap := requests.Used() + state.Used() + drainBudgets(p, pool, first) + p.Connections*p.ConnectionBytes
	return p.outsideBudgets() - existing + heap - p.arenaYield() // existing state's overdraft is in both
}

func (p *MemoryPlan) outsideBudgets() int {
	return programBytes + p.arenas() + p.garbage + runtimeBytes + p.Rings + memory.StateOverdrafts(p.State)
}

// drainBudgets takes all that it can from every budget, and returns the total.
func drainBudgets(p *MemoryPlan, pool *memory.Pool, first memory.Use) (heap int) {
	for i := range memory.Uses {
		use := (first + i) % memory.Uses
		if use == memory.Connections {
			continue
		}
		for range p.process.Instances(use) {
			b := pool.Budget(use)
			// Some owners make no reservations. The essential amount is granted once, so it is left to the loop below.
			if bytes := min(b.Max, b.Limit()); use != memory.DelayedMessages && !b.Essential(bytes) {
				b.Set(bytes)
			}
			for _, who := range []memory.Principal{{}, {Account: new(memory.Account)}, {Account: new(memory.Account), Admin: true}} {
				bytes := b.Max
				if use == memory.DelayedMessages {
					bytes = int(MiB) // the default limit on a message
				}
				for ; bytes > 32<<10; bytes /= 2 {
					for n := 0; n < 100 && b.Reserve(new(memory.Reservation), who, bytes); n++ {
					}
				}
			}
			heap += b.Used() + sort.Search(int(GiB), func(bytes int) bool { return !b.Transient(bytes + 1) })
		}
	}
	return heap
}

func TestBudgetsFitEveryAcceptedLimit(t *testing.T) {
	checked, nearlyFull := 0, 0
	for limit := memoryLimitMin; limit <= 16<<10*GiB; limit += limit / 4 / MiB * MiB {
		for _, threads := range [][2]int{{1, 1}, {2, 1}, {1, 8}, {4, 4}, {16, 16}, {64, 64}} {
			for _, variant := range append([]string{"producer.max-batch-bytes=16MiB",
				"network.max-connections=100000"}, memoryVariants...) {
				settings := fmt.Sprintf("broker.shards=%d broker.reactors=%d %s memory.limit=",
					threads[0], threads[1], variant)
				c, accepted := planned(2, settings+limit.String())
				if !accepted {
					continue
				}
				checked++
				c.FitMemory()
				p := PlanMemory(&c)
				setAside := c.Broker.Reactors * p.Budgets[memory.Connections].Guaranteed
				if all := p.State + p.TransactionalIDs + p.Connections*p.ConnectionBytes; all > p.Pool+setAside+p.IngestLendable ||
					p.State < int(limit/10) {
					t.Fatalf("%s%v: state and connections need %d bytes, and the plan is %+v", settings, limit, all, p)
				}
				if p.State-p.TieringInState+p.Tiering+p.TransactionalIDs > p.Pool+p.IngestLendable {
					t.Fatalf("%s%v: tiered storage doesn't fit in the plan %+v", settings, limit, p)
				}
				if p.Total() > int(limit) || programBytes+p.arenas()+p.Heap > int(limit) {
					t.Fatalf("%s%v: the total is %d, and the heap %d", settings, limit, p.Total(), p.Heap)
				}
				lent := p.Ingest - int64(p.IngestLendable/c.Broker.Shards/c.Broker.Reactors)
				if p.IngestMin > p.IngestKept || p.IngestKept > lent || p.IngestKept < min(lent, int64(c.LargestBatch())) {
					t.Fatalf("%s%v: a short heap leaves no room for a batch of %v: %+v", settings, limit, c.LargestBatch(), p)
				}
				first := memory.Use(checked % int(memory.Uses))
				most := mostGranted(p, first)
				if most > int(limit+limit/10) || p.Overdraft < int(limit/32) {
					t.Fatalf("%s%v: the budgets grant %d bytes, with an overdraft of %d, if this one is first: %v",
						settings, limit, most, p.Overdraft, first)
				}
				if late := mostGrantedLate(p, first); late > int(limit+limit/10) {
					t.Fatalf("%s%v: the budgets grant %d bytes if state and connections come last", settings, limit, late)
				}
				if most > int(limit+limit/100*9) {
					nearlyFull++
				}
			}
		}
	}
	if checked < 1000 || nearlyFull < 100 {
		t.Errorf("only %d configurations were accepted, and %d reached 109%% of their limit", checked, nearlyFull)
	}
}

// The defaults must be valid on every machine, as they were in release 0.3.
func TestAutomaticThreadCountsFitTheLimit(t *testing.T) {
	for _, variant := range append([]string{"remote.url=/bucket"}, memoryVariants...) {
		for limit := memoryLimitMin; limit < 256*GiB; limit += limit / 8 / MiB * MiB {
			for _, cpus := range []int{1, 3, 4, 8, 12, 32, 96, 256} {
				c, accepted := planned(cpus, variant+" memory.limit="+limit.String())
				if !accepted || MemoryLimitNeeded(c) > limit || c.Remote.URL != "" && limit >= 256*MiB && c.Remote.Memory > tieringMax(limit) {
					t.Fatalf("%d CPUs, %v, %s: accepted is %v, with %d shards and %d reactors",
						cpus, limit, variant, accepted, c.Broker.Shards, c.Broker.Reactors)
				}
			}
		}
	}
}

// Release 0.3 started with these settings.
func TestExplicitThreadCountsAreLoweredToFit(t *testing.T) {
	c, accepted := planned(32, "broker.shards=16 broker.reactors=8 memory.limit=1GiB")
	if c.FitMemory(); !accepted || c.Broker.Shards != 16 || c.Broker.Reactors >= 8 || MemoryLimitNeeded(c) != GiB {
		t.Errorf("accepted is %v, with %+v and %v; want only fewer reactors", accepted, c.Broker, c.Memory.Limit)
	}
	for _, variant := range memoryVariants {
		c, accepted := planned(2, variant+" memory.limit=128MiB producer.max-batch-bytes=16MiB network.send-buffer-max=1GiB")
		if c.FitMemory(); !accepted || MemoryLimitNeeded(c) != c.Memory.Limit {
			t.Errorf("%s: accepted is %v, and it needs %v", variant, accepted, MemoryLimitNeeded(c))
		}
	}
}

// Release 0.3 started with these settings.
func TestSettingsThatCanShrinkAreAccepted(t *testing.T) {
	for _, settings := range []string{
		"memory.limit=1GiB network.max-connections=1000000",
		"memory.limit=128MiB storage.tail-cache=42MiB",
		"memory.limit=128MiB producer.max-batch-bytes=16MiB",
		"memory.limit=256MiB remote.memory=1GiB",
		"broker.shards=8 broker.reactors=8",
	} {
		if c, accepted := planned(2, settings); !accepted || PlanMemory(&c).Total() > int(c.Memory.Limit) {
			t.Errorf("%s: accepted is %v, want a plan that fits", settings, accepted)
		}
	}
	if c, _ := planned(4, "memory.limit=1GiB network.max-connections=1000000"); c.Broker.Shards != 2 {
		t.Errorf("a high connection limit leaves %d shards, want 2", c.Broker.Shards)
	}
}

func TestUsualLimitsAreHonored(t *testing.T) {
	check := func(cpus int, settings string) {
		c, accepted := planned(cpus, settings)
		if needed := MemoryLimitNeeded(c); !accepted || needed != c.Memory.Limit {
			t.Errorf("%d CPUs, %s: accepted is %v, and the limit needed is %v", cpus, settings, accepted, needed)
		}
	}
	for _, variant := range memoryVariants {
		for limit := memoryLimitMin; limit < 384*MiB; limit += 8 * MiB {
			check(2, variant+" memory.limit="+limit.String())
		}
		for limit := 384 * MiB; limit < 1024*GiB; limit += limit / 8 / MiB * MiB {
			for _, cpus := range []int{2, min(64, max(2, int(limit/(256*MiB))))} {
				check(cpus, variant+" memory.limit="+limit.String())
			}
		}
	}
}

// The cache keeps frames in the ingest arenas. If it could fill them, no batch would be accepted again.
func TestCacheLeavesRoomForBatches(t *testing.T) {
	for _, limit := range []Size{256 * MiB, 512 * MiB, 2 * GiB, 64 * GiB} {
		for _, threads := range []int{1, 2, 16} {
			c := &Config{}
			c.Broker.Shards, c.Broker.Reactors = threads, threads
			c.Memory.Limit, c.Storage.TailCache = limit, limit/2
			if p := PlanMemory(c); p.Cache <= 0 || p.Cache > p.Ingest*int64(threads)/2 {
				t.Errorf("limit %v, %d threads: the cache has %d bytes, and each ingest arena %d",
					limit, threads, p.Cache, p.Ingest)
			}
		}
	}
}

func TestLargeTailCacheFitsTheLimit(t *testing.T) {
	for _, variant := range memoryVariants {
		for limit := 2 * GiB; limit < 1024*GiB; limit += limit / 4 / MiB * MiB {
			plan := func(cache string) *MemoryPlan {
				c, accepted := planned(8, fmt.Sprintf("%s memory.limit=%v storage.tail-cache=%s",
					variant, limit, cache))
				p := PlanMemory(&c)
				if !accepted || p.Total() > int(limit) || p.IngestGuaranteed > p.Ingest ||
					int64(c.Storage.TailCache)-(p.Cache+p.History)*int64(p.process.Shards) > int64(KiB) {
					t.Fatalf("%s, limit %v, cache %s: accepted is %v, and the plan is %+v",
						variant, limit, cache, accepted, p)
				}
				return p
			}
			plan((limit / 3).String())
			small, auto := plan((limit / 16).String()), plan("auto")
			if auto.Heap < small.Heap-int(MiB) || auto.Burst < small.Burst {
				t.Errorf("%s, limit %v: the default cache takes memory from the heap or from bursts", variant, limit)
			}
		}
	}
	if c, _ := planned(32, "memory.limit=64GiB"); c.Storage.TailCache != 10*GiB {
		t.Errorf("the default cache for 64 GiB is %v, want 10 GiB", c.Storage.TailCache)
	}
}

// A budget that is added to the plan must also be added to its total.
func TestTotalCountsEveryBudget(t *testing.T) {
	c, _ := planned(2, "")
	p := PlanMemory(&c)
	for field, value := range reflect.ValueOf(p).Elem().Fields() {
		if !field.IsExported() ||
			slices.Contains([]string{"Cache", "History", "Hold", "Burst", "Windows", "IngestGuaranteed", "Heap", "LocalYield", "IngestKept", "IngestMin",
				// The pool and the arenas pay for these.
				"IngestLendable", "State", "TransactionalIDs", "Scheduled", "Tiering", "TieringInState", "StateInPool",
				"Recovery", "Connections", "ConnectionBytes"}, field.Name) {
			continue
		}
		if field.Name == "Plan" {
			value = value.FieldByName("Pool")
		}
		before := p.Total()
		if value.SetInt(value.Int() + 1); p.Total() <= before {
			t.Errorf("Total does not count %s", field.Name)
		}
	}
}

// These are the sizes that the sizing guide gives.
func TestMemoryForState(t *testing.T) {
	for settings, want := range map[string]int{"memory.limit=128MiB": 20, "memory.limit=256MiB": 80,
		"memory.limit=256MiB cluster.listen=127.0.0.1:9091": 72, "memory.limit=1GiB": 320, "memory.limit=8GiB": 2560} {
		if c, _ := planned(2, settings); PlanMemory(&c).State>>20 != want {
			t.Errorf("%s: want %d MiB for state, but the plan is %+v", settings, want, PlanMemory(&c))
		}
	}
}
