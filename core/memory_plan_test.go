package core

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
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

func TestBudgetsFitEveryAcceptedLimit(t *testing.T) {
	checked := 0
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
				if all := p.State + p.TransactionalIDs + p.Connections*p.ConnectionBytes; all > p.Pool+p.IngestLendable ||
					p.State < int(limit/10) {
					t.Fatalf("%s%v: state and connections need %d bytes, and the plan is %+v", settings, limit, all, p)
				}
				if p.State-p.TieringInState+p.Tiering+p.TransactionalIDs > p.Pool+p.IngestLendable {
					t.Fatalf("%s%v: tiered storage doesn't fit in the plan %+v", settings, limit, p)
				}
				if p.Total() > int(limit) || programBytes+p.arenas()+p.Heap > int(limit) {
					t.Fatalf("%s%v: the total is %d, and the heap %d", settings, limit, p.Total(), p.Heap)
				}
			}
		}
	}
	if checked < 1000 {
		t.Errorf("only %d configurations were accepted", checked)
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
					int64(c.Storage.TailCache)-(p.Cache+p.History)*int64(p.shards) > int64(KiB) {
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
			slices.Contains([]string{"Cache", "History", "Hold", "Burst", "Windows", "IngestGuaranteed", "Heap",
				// The pool and the arenas pay for these.
				"IngestLendable", "State", "TransactionalIDs", "Scheduled", "Tiering", "TieringInState", "StateInPool",
				"Recovery", "Connections", "ConnectionBytes"}, field.Name) {
			continue
		}
		if field.Type == reflect.TypeFor[MemoryBudget]() {
			value = value.FieldByName("Guaranteed")
		}
		before := p.Total()
		if value.SetInt(value.Int() + 1); p.Total() <= before {
			t.Errorf("Total does not count %s", field.Name)
		}
	}
}

func TestLoansShareAPool(t *testing.T) {
	pool := NewMemoryPool(100)
	a, b := pool.Loan(10), pool.Loan(10)
	if !a.Fit(90) || b.Fit(31) || !b.Fit(30) || a.Limit() != 90 {
		t.Fatalf("want exactly the pool to be lent: the limits are %d and %d", a.Limit(), b.Limit())
	}
	a.Use(200)
	if !b.Fit(0) || !b.Fit(10) || b.Fit(11) {
		t.Error("want only the guaranteed amount while the pool is overdrawn")
	}
	if a.Use(0); b.Limit() != 110 {
		t.Errorf("the limit is %d after the pool was repaid, want 110", b.Limit())
	}
}

func TestSmallChangesDoNotTouchThePool(t *testing.T) {
	pool := NewMemoryPool(8 << 20)
	l := pool.Loan(1 << 20)
	l.Use(2 << 20)
	free := pool.free.Load()
	for _, change := range []int{512, -512, 16 << 10, -16 << 10} {
		if l.Use(2<<20 + change); pool.free.Load() != free {
			t.Errorf("a change of %d bytes wrote to the pool", change)
		}
	}
	if l.Use(1 << 20); pool.free.Load() != 8<<20 {
		t.Errorf("%d bytes are free, want the whole pool", pool.free.Load())
	}
}

func TestExpanderRaisesItsLimitWhileThereIsMemory(t *testing.T) {
	pool := NewMemoryPool(20 << 20)
	e, other := NewDecompressBudget(MemoryBudget{Guaranteed: 4 << 20, Max: 24 << 20}, pool), pool.Loan(0)
	expand := func(mib int) string {
		var limits []int
		finished := e.Run(func(bytesMax int) bool {
			limits = append(limits, bytesMax>>20)
			return mib<<20 > bytesMax
		})
		return fmt.Sprint(limits, finished)
	}
	got := []string{expand(1), expand(5), expand(25)}
	other.Use(10 << 20)
	got = append(got, expand(5), expand(15))
	want := []string{"[1] true", "[1 4 16] true", "[1 4 16 24] true", "[1 4 14] true",
		"[1 4 14] false"}
	if !slices.Equal(got, want) || other.Limit() != 20<<20 {
		t.Errorf("got %q, want %q and a repaid pool", got, want)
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
