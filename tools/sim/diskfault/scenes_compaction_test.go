package diskfault

import (
	"fmt"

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

func playCompaction(r *run) {
	t := r.topic("table")
	r.start()
	r.fillSegment(t, "newest", 1) // compaction needs two state files that this process has verified
	r.watch(r.leader(t))
	r.alter(t, "min.compaction.lag.ms=0s")
	r.awaitCompaction(t, r.Nodes...)
}

// awaitCompaction waits until no replica's segments have a tombstone or a value that was replaced.
func (r *run) awaitCompaction(t *topic, nodes ...*world.Node) {
	for _, n := range nodes {
		r.await(func() string {
			r.sleep(300e6)
			records, err := r.storedRecords(n, t)
			r.must(err)
			extra := len(records) - len(latestValues(records))
			return unless(extra == 0, fmt.Sprintf("%v has not compacted %d messages", n, extra))
		})
	}
}
