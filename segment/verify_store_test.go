package segment

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"pgregory.net/rapid"
)

// Runs a store, stops or crashes it in every way, and verifies the directory before and after the
// next startup. A crash may leave torn tails, but never corruption.
func TestVerifyAfterCrashes(t *testing.T) {
	long(t)
	rapid.Check(t, func(t *rapid.T) {
		level := rapid.SampledFrom([]core.Durability{core.DurabilitySync, core.DurabilityBatch,
			core.DurabilityNone}).Draw(t, "level")
		r := newFixture(t, func(o *storeFixtureOptions) {
			o.log = LogOptions{Durability: level, SegmentBytes: 128 << 10, FlushNanos: 50e6,
				FlushBytes: 64 << 10}
			o.store.StateBytes = 50 << 10
			o.driver = mem.DriverOptions{Reorder: rapid.Bool().Draw(t, "reorder"),
				Seed: rapid.Uint64().Draw(t, "seed")}
		})
		ids := []core.PartitionID{16, 17}
		r.serve(ids...)
		for range rapid.IntRange(1, 4).Draw(t, "lives") {
			for range rapid.IntRange(0, 30).Draw(t, "steps") {
				o := r.owners[rapid.SampledFrom(ids).Draw(t, "id")]
				switch rapid.IntRange(0, 7).Draw(t, "action") {
				case 0, 1, 2:
					for range rapid.IntRange(1, 30).Draw(t, "batches") {
						if o.tryAppend(1, rapid.IntRange(0, 3000).Draw(t, "size"), level) != nil {
							break
						}
					}
				case 3:
					_ = o.tryAppend(1, rapid.IntRange(64<<10, 100<<10).Draw(t, "large"), level)
				case 4:
					r.turn()
				case 5:
					r.settle()
				case 6:
					r.tick(rapid.Int64Range(1e6, 2e9).Draw(t, "nanos"))
				case 7:
					if n := len(o.history); n > 0 {
						_ = r.store.Trim(o.log, o.history[rapid.IntRange(0, n-1).Draw(t,
							"trim")].next)
					}
				}
			}
			seed := rapid.Uint64().Draw(t, "crash")
			switch rapid.IntRange(0, 2).Draw(t, "end") {
			case 0:
				r.fs = r.fs.Crash(seed, mem.CrashOptions{})
			case 1:
				r.fs = r.fs.Kill(seed)
			case 2:
				r.stop()
				r.fs = r.fs.Kill(seed)
			}
			sound := func(when string) {
				var out bytes.Buffer
				sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false))
				if err != nil || !sum.Healthy() {
					t.Fatalf("%s: %v\n%s", when, err, out.String())
				}
			}
			sound("before the start")
			r.start()
			for _, id := range ids {
				r.open(id)
			}
			sound("after the start")
			r.store.Start()
		}
	})
}

// Verify counts records that exist only in the journal, and reports the partitions and offsets lost
// to a hole in the journal.
func TestVerifyReportsJournalLosses(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(16, 17)
	for range 3 {
		for _, o := range owners {
			o.append(2, 100)
			r.settle()
		}
	}
	r.stop()
	report := func() (inspect.VerifySummary, string) {
		var out bytes.Buffer
		sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false))
		if err != nil {
			t.Fatal(err)
		}
		return sum, out.String()
	}
	sum, text := report()
	if sum.Partitions != 2 || sum.Unwritten != 2 && sum.Segments == 0 || sum.JournalFrames != 6 ||
		!sum.Healthy() {
		t.Fatal(text)
	}
	name := format.JournalPath(1, 0, 1)
	b, err := format.ReadFile(r.fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	var s inspect.JournalScanner
	if err := s.Open(bytes.NewReader(b), int64(len(b)), nil); err != nil {
		t.Fatal(err)
	}
	at, base, next := int64(0), core.Offset(0), core.Offset(0)
	for s.Next() {
		_ = format.EachFrame(s.Body, func(_ int, h *format.FrameHeader, _ []byte, _ error) error {
			if h.Kind == format.FrameData && h.Partition == 17 && h.BaseOffset == 2 {
				at, base, next = s.Position+format.GroupHeaderBytes+format.FrameHeaderBytes+20,
					h.BaseOffset, h.Next()
			}
			return nil
		})
	}
	r.flip(name, at)
	sum, text = report()
	for _, part := range []string{"journal writes [", "; partition id 17; indexes [",
		fmt.Sprintf("; offsets [%d, %d)\n", base, next)} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in\n%s", part, text)
		}
	}
	if sum.Healthy() || strings.Contains(text, "partition id 16") {
		t.Error(text)
	}
	dumped := &bytes.Buffer{}
	if err := inspect.Dump(r.fs, name, inspect.NewReport(dumped, false)); err != nil ||
		!strings.Contains(dumped.String(), fmt.Sprintf("; offsets [%d, %d)\n", base, next)) {
		t.Errorf("%v\n%s", err, dumped)
	}
}
