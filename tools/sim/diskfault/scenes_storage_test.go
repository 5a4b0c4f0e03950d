package diskfault

import (
	"fmt"
	"path"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// directBytes makes a batch bypass the journal. Two such batches don't fit in a segment.
const directBytes = 70 << 10

var storageScenes = []*scene{
	{name: "append", sizes: anySize, prepare: createOrders, play: func(r *run) { playAppends(r, r.leader) }},
	{name: "append-follower", sizes: cluster, prepare: createOrders, play: func(r *run) { playAppends(r, r.follower) }},
	{name: "transactions", sizes: anySize,
		prepare: func(r *run) { r.transact(r.create("orders"), "first", true) },
		play: func(r *run) {
			t := r.startWatchingLeader("orders")
			r.transact(t, "aborted", false)
			r.transact(t, "committed", true)
			r.produce(t, "last", 1, 100)
		}},
	{name: "journal-recycling", sizes: anySize, prepare: prepareRecycling, play: playRecycling},
	{name: "idle-log", sizes: single, prepare: createOrders, play: func(r *run) {
		r.start()
		r.produce(r.topic("orders"), "large", 1, directBytes)
		r.sleep(58e9) // after a minute, the log releases its files and its preallocated space
		r.watch(r.Nodes...)
		r.sleep(5e9)
		r.produce(r.topic("orders"), "later", 1, 100)
	}},
	{name: "shutdown", sizes: anySize, prepare: createOrders, play: func(r *run) {
		t := r.topic("orders")
		r.start()
		r.fill(t)
		n := r.leader(t)
		r.watch(n)
		r.stop(n)
	}},
	{name: "read", sizes: anySize, prepare: fillOrders, play: playReads},
	{name: "read-without-indexes", sizes: single, play: playReads, prepare: func(r *run) {
		t := r.create("orders")
		r.transact(t, "aborted", false)
		r.fillSegment(t, "small", 12)
		r.fill(t)
		r.stop(r.Nodes...)
		r.removeFiles(r.Nodes[0], t, format.IndexExtension)
	}},
	{name: "trim", sizes: anySize, prepare: fillOrders, play: func(r *run) {
		t := r.startWatchingLeader("orders")
		r.trim(t, t.end()-2)
		r.awaitDeletion(t)
	}},
	{name: "retention", sizes: anySize, prepare: prepareRetention, play: func(r *run) {
		t := r.startWatchingLeader("orders")
		r.alter(t, "retention.ms=15m")
		r.awaitStart(t, t.messages[len(t.messages)-8].offset)
		r.awaitDeletion(t)
	}},
	{name: "trim-on-a-full-disk", sizes: single, prepare: prepareLargeSegment, play: playReclaim},
	{name: "metadata", sizes: anySize, prepare: fillOrders, play: playMetadataChanges,
		configure: func(c *core.Config) { c.Storage.SegmentTime = time.Second }},
	{name: "shard-move", sizes: anySize, shards: 2, prepare: fillOrders, play: playShardMove},
}

func createOrders(r *run) { r.create("orders", "compression.validate=true") }
func fillOrders(r *run)   { r.fill(r.create("orders")) }

// fill leaves a finished segment, a large batch in the active one, and small ones that only the journal has.
func (r *run) fill(t *topic) {
	r.produce(t, "first", 4, 100)
	r.produce(t, "large", 2, directBytes/2)
	if r.Clustered {
		r.sleep(1600e6) // the segment gets old enough to roll
	}
	r.produce(t, "large", 2, directBytes/2)
	r.commit(t, t.end()-1)
	r.produce(t, "last", 4, 100)
}

// startWatchingLeader starts the nodes, and then lets the disk of a topic's leader fail.
func (r *run) startWatchingLeader(name string) *topic {
	t := r.topic(name)
	r.start()
	r.watch(r.leader(t))
	return t
}

func playAppends(r *run, victim func(*topic) *world.Node) {
	t := r.topic("orders")
	r.start()
	r.watch(victim(t))
	r.fill(t)
	r.produceCompressed(t, "compressed", 4)
	r.sleep(500e6)
}

// prepareRecycling nearly fills the journal's first file. One topic's messages are too few to be worth a flush.
func prepareRecycling(r *run) {
	r.produce(r.create("quiet"), "copied", 1, 100)
	createOrders(r)
	filler := r.create("filler")
	for range 14 {
		r.produce(filler, "k", 1, 48<<10)
	}
	r.delete(filler)
	r.kill(r.Nodes...)
}

func playRecycling(r *run) {
	t := r.startWatchingLeader("orders")
	for range 6 {
		r.produce(t, "k", 1, 48<<10)
	}
	r.sleep(100e6)
	r.expect(r.leader(t), "a recycled journal file", func(s *storeStats) bool { return s.JournalRecycles > 0 })
}

func playReads(r *run) {
	t := r.startWatchingLeader("orders")
	r.checkLookups(t)
	r.checkMessages(t, r.leaderOf(t.name))
}

// prepareRetention stores messages, and half an hour later eight more in the same segment as the last of them.
func prepareRetention(r *run) {
	t := r.create("orders")
	r.fill(t)
	r.stop(r.Nodes...)
	r.Clock.Elapsed += int64(30 * time.Minute)
	r.start()
	r.fillSegment(t, "young", 2)
}

func (r *run) awaitStart(t *topic, start int64) {
	t.start = start
	r.await(func() string {
		got := r.listOffset(t, proto.OffsetKindEarliest, 0)
		if got > start {
			r.fail("lost: %s starts at offset %d, want %d", t.name, got, start)
		}
		return unless(got == start, fmt.Sprintf("%s still starts at offset %d, want %d", t.name, got, start))
	})
}

// awaitDeletion waits until no node has a segment that ends before the log start, or any segment of a deleted topic.
func (r *run) awaitDeletion(t *topic) {
	for _, n := range r.Nodes {
		r.awaitCleanup(func() string {
			names := r.segments(n, t)
			obsolete := t.deleted && len(names) > 0
			if len(names) > 1 {
				second, _, _, _ := format.ParseSegmentName(path.Base(names[1]))
				obsolete = obsolete || int64(second) < t.start
			}
			return unless(!obsolete, fmt.Sprintf("%v has not deleted the first of %v", n, names))
		})
	}
	r.sleep(10e6) // the directory's fsync follows
}

// prepareLargeSegment fills a first segment whose rewrite is worthwhile once all but its end is trimmed.
func prepareLargeSegment(r *run) {
	t := r.create("orders", "segment.bytes=2MiB", rollEverySecond)
	for range 7 {
		r.produce(t, "trimmed", 45, 4<<10)
	}
	r.fillSegment(t, "kept", 2)
	r.endSegments(t)
	// The kernel writes back the segments' final sizes. A power cut could otherwise overfill the disk with their extents.
	r.stop(r.Nodes...)
	r.Nodes[0].Files = r.Nodes[0].Files.Crash(0, mem.CrashOptions{Data: mem.FateKeep, Entries: mem.FateKeep})
}

func playReclaim(r *run) {
	t, n := r.topic("orders"), r.Nodes[0]
	large := r.segments(n, t)[0]
	r.impair(n, r.limitSpace(n, 150<<10))
	r.startWatchingLeader(t.name)
	r.trim(t, 7*45)
	r.awaitCleanup(func() string { return unless(r.segments(n, t)[0] != large, "the first segment was not rewritten") })
	r.repair(n)
}

func playMetadataChanges(r *run) {
	old := r.startWatchingLeader("orders")
	t := r.create("payments")
	r.produce(t, "k", 2, 100)
	r.sleep(1500e6) // the metadata log rolls its segment
	r.delete(old)
	r.awaitDeletion(old)
}

func playShardMove(r *run) {
	t := r.topic("orders")
	r.start()
	r.produce(t, "journaled", 2, 100)
	n, id := r.leader(t), r.partitionID(t)
	to := 1 - n.Step.ShardOf(id)
	r.watch(n)
	r.await(func() string {
		if n.State != world.NodeUp {
			return n.String() + " is down"
		}
		life, done := n.Life, n.Step.ShardOf(id) == to
		if done {
			return ""
		}
		n.Step.MovePartition(id, to, func(bool) { done = true })
		r.until(resumeTime, func() bool { return done || n.Life != life })
		return "the partition has not moved"
	})
	r.produce(t, "moved", 2, 100)
}
