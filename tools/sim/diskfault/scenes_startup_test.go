package diskfault

import (
	"bytes"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

var startupScenes = []*scene{
	{name: "startup-empty", sizes: anySize, play: func(r *run) {
		playStartup(r)
		r.produce(r.create("orders"), "k", 2, 100)
	}},
	{name: "startup-clean", sizes: anySize, listsMeta: true, play: playStartup, prepare: fillOrders},
	{name: "startup-after-kill", sizes: single, play: playStartup, prepare: func(r *run) {
		t := r.create("orders", "segment.bytes=1MiB")
		for range 3 { // recovery finds these only in the segment
			r.produce(t, "large", 1, directBytes)
		}
		r.kill(r.Nodes...)
	}},
	{name: "startup-after-power-cut", sizes: anySize, play: playStartup, prepare: func(r *run) {
		fillAndKill(r)
		r.dropUnsynced(r.Nodes...)
	}},
	{name: "startup-reused-journal", sizes: single, play: playStartup, prepare: wrapJournal,
		configure: func(c *core.Config) { c.Storage.JournalSize = 4 * c.Storage.JournalFileSize }}, // so that two files stay in use
	{name: "startup-after-compaction", sizes: single, play: playStartup, prepare: interruptCompaction},
	{name: "startup-after-shard-move", sizes: single, shards: 2, play: playStartup, prepare: func(r *run) {
		fillOrders(r)
		playShardMove(r)
		r.kill(r.Nodes...)
	}},
	{name: "startup-with-more-shards", sizes: single, listsMeta: true, prepare: fillAndKill, play: func(r *run) {
		r.Nodes[0].Shards = 2
		playStartup(r)
	}},
	{name: "reopen", noMisreads: true, sizes: anySize, prepare: fillAndKill, play: func(r *run) { playReopen(r, unlimitedSpace) }},
	{name: "reopen-on-a-full-disk", noMisreads: true, sizes: single, prepare: fillAndKill, play: func(r *run) { playReopen(r, 0) }},
}

func fillAndKill(r *run) {
	fillOrders(r)
	r.kill(r.Nodes...)
}

// wrapJournal kills the node just after its journal has begun to reuse its first file.
func wrapJournal(r *run) {
	t, filler, n := r.create("orders"), r.create("filler"), r.Nodes[0]
	firstWrite := func() []byte {
		file, err := format.ReadFile(n.Files, r.files(n, format.ShardDir(1, 0), ".jnl")[0], 1<<20)
		r.must(err)
		return file[format.FileHeaderBytes:][:core.DiskAlignment]
	}
	r.fill(t)
	for original := firstWrite(); bytes.Equal(firstWrite(), original); {
		r.produce(filler, "k", 1, 6<<10)
	}
	r.delete(filler)
	r.produce(t, "newest", 1, 100)
	r.sleep(100e6)
	r.kill(n)
}

// interruptCompaction kills the node while it has both the input and the output of a compaction.
func interruptCompaction(r *run) {
	prepareTombstones(r)
	t, n := r.topic("table"), r.Nodes[0]
	inputs := len(r.segments(n, t))
	r.alter(t, "min.compaction.lag.ms=0s")
	if !r.until(resumeTime, func() bool { return len(r.segments(n, t)) > inputs }) {
		r.fail("compaction has written no segment")
	}
	r.kill(n)
}

func playStartup(r *run) {
	r.watch(r.Nodes[0])
	r.start()
	for _, t := range r.topics {
		if !t.deleted {
			r.leader(t)
		}
	}
}

// playReopen starts a node that can't open a partition at first. It saves the partition's journal data, if it has
// the space, and opens the partition later.
func playReopen(r *run, free int64) {
	t, n := r.topic("orders"), r.Nodes[0]
	r.denyFiles(n, t, free)
	r.start()
	r.watch(n)
	r.repair(n)
	r.checkMessages(t, only(n))
	r.produce(t, "later", 1, 100)
	r.awaitCleanup(func() string {
		return unless(len(r.files(n, format.QuarantinedFramesDir, ".frames")) == 0, "held/ is not empty")
	})
}
