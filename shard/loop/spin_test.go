package loop

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func startSpinning(t testing.TB, disks Disks, spin Spin) (*Node, []*testReactor) {
	node, err := Start(Options{Config: testConfig(1, 1), Disks: disks, Spin: spin,
		Clock: systemClock{time.Now()}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return node, attachReactors(t, node)
}

// A spinning shard ignores kicks, but must still serve everything that they announce.
func TestSpinningShardServesAndStops(t *testing.T) {
	for _, spin := range []Spin{SpinAdaptive, SpinAlways} {
		node, reactors := startSpinning(t, memDisks{mem.New()}, spin)
		r := reactors[0]
		partition := r.create("t", 1).Partitions[0].ID
		r.respond(r.produce(partition, "value"))
		if got := r.values(partition); !slices.Equal(got, []string{"value"}) {
			t.Errorf("spin %d: read %q, want the value that was written", spin, got)
		}
		if err := node.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyShardsThatCannotSpinAllowInlineTurns(t *testing.T) {
	for _, spin := range []Spin{SpinNever, SpinAdaptive, SpinAlways} {
		l := &Loop{spin: spin}
		l.owner.Lock()
		if l.lend(0); l.parked.Load() != (spin == SpinNever) {
			t.Errorf("spin %d: inline turns allowed: %v", spin, l.parked.Load())
		}
	}
}
