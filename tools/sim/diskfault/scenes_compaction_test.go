package diskfault

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// compactedSettings keep a topic from being compacted until a scene lowers the lag. Its segments roll after a second.
var compactedSettings = []string{"cleanup.policy=compact", rollEverySecond, "min.compaction.lag.ms=1h", "delete.retention.ms=1s"}

var compactionScenes = []*scene{
	{name: "compaction-tombstones", sizes: anySize, play: playCompaction, prepare: prepareTombstones},
	// The first pass merges the second and third segments. If it is repeated, the first one has shrunk, and the
	// second is merged with that instead.
	{name: "compaction-merge", sizes: single, play: playCompaction,
		prepare: func(r *run) {
			t := r.create("table", compactedSettings...)
			r.fillSegment(t, "a", 7)
			r.fillSegment(t, "b", 3)
			r.fillSegment(t, "c", 3)
			r.produce(t, "d", 4, 3<<10) // too much for a merge with the third
			r.fillSegment(t, "a", 4)
			r.endSegments(t)
		}},
	{name: "compaction-transactions", sizes: single, play: playCompaction,
		prepare: func(r *run) {
			t := r.create("table", compactedSettings...)
			for _, commit := range []bool{true, true, false} {
				r.transact(t, "k", commit)
				r.sleep(3e9)
			}
			r.endSegments(t)
		}},
}

// prepareTombstones fills a segment, and deletes its keys in the middle of the next one.
func prepareTombstones(r *run) {
	t := r.create("table", compactedSettings...)
	r.fillSegment(t, "deleted", 3)
	r.produce(t, "kept", 4, 3<<10)
	for i := range 3 {
		r.produce(t, fmt.Sprint("deleted", i, "-"), 4, 0)
		r.produce(t, fmt.Sprint("kept", i, "-"), 4, 2<<10)
	}
	r.endSegments(t)
}

// fillSegment stores batches of 12 KiB with distinct keys, and waits until the next batch begins another segment.
func (r *run) fillSegment(t *topic, prefix string, batches int) {
	for i := range batches {
		r.produce(t, fmt.Sprint(prefix, i, "-"), 4, 3<<10)
	}
	r.sleep(3e9)
}

// endSegments adds the two segments that must follow a segment before it can be compacted.
func (r *run) endSegments(t *topic) {
	for i := range 3 {
		r.sleep(3e9)
		r.produce(t, fmt.Sprint("last", i, "-"), 1, 8)
	}
	r.sleep(3e9)
}

// roll begins a segment. After a startup, compaction waits for that, because it needs two state files that the
// process has verified.
func (r *run) roll(t *topic) { r.fillSegment(t, fmt.Sprint("newest", r.sent, "-"), 1) }

func playCompaction(r *run) {
	t := r.topic("table")
	r.start()
	r.roll(t)
	r.watch(r.leader(t))
	r.alter(t, "min.compaction.lag.ms=0s")
	r.awaitCompaction(t, r.Nodes...)
}

// awaitCompaction waits until the nodes' segments have no tombstone and no value that was replaced.
func (r *run) awaitCompaction(t *topic, nodes ...*world.Node) {
	incident := 0 // the abrupt exits that a roll has followed
	refilled := false
	for _, n := range nodes {
		var examined []string
		var problem string
		r.awaitCleanup(func() string {
			if r.sleep(300e6); r.Incident > incident {
				incident = r.Incident
				r.sleep(3e9)
				r.roll(t)
			}
			if names := r.segments(n, t); !slices.Equal(names, examined) {
				records, err := r.storedRecords(n, t)
				extra := len(records) - len(latestValues(records))
				examined, problem = names, unless(err == nil && extra == 0, fmt.Sprintf("%v has not compacted %d messages (%v)", n, extra, err))
			}
			if problem != "" && !refilled && r.injector.misreads() && r.injector.hits > 0 && !r.injector.mayReportCorruption() {
				refilled = true // a segment that looked corrupt waits for the next pass, which needs more messages
				r.fillSegment(t, "more", 7)
				r.fillSegment(t, "most", 7)
				r.roll(t)
				r.roll(t)
			}
			return problem
		})
	}
	r.sleep(1e9) // a pass that has failed halfway runs again
}
