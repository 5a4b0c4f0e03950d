package segment

import (
	"iter"
	"log/slog"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// movingID is the partition that moves. Its default shard is 0 of two, and 1 of three.
const movingID = replicaID

// movingNode has several stores on one disk, and one log that moves between them.
type movingNode struct {
	t          *testing.T
	fs         *mem.FS
	clock      *fixtureClock
	options    storeFixtureOptions
	replicated bool
	shards     []*fixtureReplica // each has a filler log
	at         int               // the shard that has the log, or is giving it up
	want       movedLog
	// afterTurn, if set, is called after each disk operation of a move.
	afterTurn func()
}

// movedLog is what the log must have after any restart.
type movedLog struct {
	batches []fixtureBatch
	start   core.Offset
	promise Promise
	sum     uint64 // the owner's state
}

// forEachKindOfLog runs a test with a single broker's log, and with a replicated one.
func forEachKindOfLog(t *testing.T, test func(*testing.T, *movingNode)) {
	for name, replicated := range map[string]bool{"single": false, "replicated": true} {
		t.Run(name, func(t *testing.T) { test(t, newMovingNode(t, replicated)) })
	}
}

// newMovingNode returns two stores. The log is on shard 0. It has been trimmed, and its last records are only in the
// journal. A replicated log has promised a later epoch than that of its entries.
func newMovingNode(t *testing.T, replicated bool) *movingNode {
	n := &movingNode{t: t, fs: mem.New(), clock: &fixtureClock{wall: 1_700_000_000e9, mono: 1e9}, replicated: replicated}
	n.options = storeFixtureOptions{dataDir: smallDir(2), slabs: core.HeapSlabs{}, log: LogOptions{
		Durability: core.DurabilitySync, RetentionNanos: -1, RetentionBytes: -1}}
	n.options.store.FreeBytesLow, n.options.store.FreeBytesHigh = 1, 2
	n.openStores()
	n.startStores()
	r := n.owner()
	r.log = r.store.CreateLog(fixtureIdentity(movingID), n.logOptions(), r)
	n.write(1, 100<<10)
	n.write(3, 100)
	n.must(r.store.Trim(r.log, 1))
	n.want.start = 1
	n.write(1, 100)
	n.promise()
	return n
}

func (n *movingNode) must(err error) {
	if n.t.Helper(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *movingNode) owner() *fixtureReplica { return n.shards[n.at] }

func (n *movingNode) logOptions() LogOptions {
	o := n.options.log
	o.Replicated, o.ReplayDurable = n.replicated, !n.replicated
	return o
}

// openStores replays the journals.
func (n *movingNode) openStores() {
	n.options.dataDir.OpenJournalDir = func(string) (core.FS, error) { return journalView{n.fs}, nil }
	dir, err := datadir.Open(n.fs, n.options.dataDir)
	n.must(err)
	n.must(dir.RaiseLevel(core.LevelProgress))
	n.shards = nil
	for shard := range core.ShardID(n.options.dataDir.Shards) {
		r := &fixture{t: n.t, fs: n.fs, clock: n.clock, options: n.options, dataDir: dir,
			driver: n.fs.Driver(mem.DriverOptions{}), owners: map[core.PartitionID]*storeFixtureOwner{},
			ops: make([]*core.DiskOp, 1)} // a turn completes one operation
		r.store, err = OpenStore(dir, shard, Ports{Replicas: fixtureReplicas{}, Disk: r.driver, FS: n.fs, Clock: n.clock,
			Workers: &r.workers, Slabs: r.options.slabs, Scheduler: background.NewScheduler(400e3, n.clock, nil),
			ShardOf: n.shardOf}, n.options.store)
		n.must(err)
		n.shards = append(n.shards, &fixtureReplica{fixture: r})
	}
}

func (n *movingNode) shardOf(id core.PartitionID) core.ShardID {
	if id == movingID {
		return core.ShardID(n.at)
	}
	return core.ShardOf(id, len(n.shards))
}

// startStores gives each store a filler with a new ID, and starts it.
func (n *movingNode) startStores() {
	for i, r := range n.shards {
		n.must(r.store.HoldFailedLogs(func(core.PartitionID) bool { return true }))
		r.filler = r.serve(core.PartitionID(len(n.shards))*core.PartitionID(n.clock.mono) + core.PartitionID(i))[0]
	}
}

// boot starts the stores as a node does, and returns the error of opening the log.
func (n *movingNode) boot() error {
	n.t.Helper()
	n.openStores()
	var stores []*Store
	for _, r := range n.shards {
		stores = append(stores, r.store)
	}
	owners, err := FindOwners(stores)
	n.must(err)
	shard, found := owners.Journaled[movingID]
	if !found {
		if shard, found = owners.Required(movingID); !found {
			shard = core.ShardOf(movingID, len(stores))
		}
	}
	n.at = int(shard)
	r := n.owner()
	r.log, err = r.store.OpenLog(fixtureIdentity(movingID), n.logOptions(), r)
	n.startStores()
	return err
}

// on returns a copy of the node that has not started yet, on another disk.
func (n *movingNode) on(fs *mem.FS) *movingNode {
	c := *n
	c.fs, c.clock, c.shards, c.afterTurn = fs, new(*n.clock), nil, nil
	c.clock.advance(1e9)
	c.want.batches = slices.Clone(n.want.batches)
	return &c
}

// restartOn returns a copy of the node that has started on another disk, and has passed check.
func (n *movingNode) restartOn(fs *mem.FS) *movingNode {
	n.t.Helper()
	c := n.on(fs)
	c.must(c.boot())
	c.check()
	return c
}

func (n *movingNode) powerCut() *movingNode {
	n.t.Helper()
	return n.restartOn(n.fs.Crash(1, dropAll))
}

// check requires that nothing durable is lost, and that only the owner's journal would have the log after a power cut.
func (n *movingNode) check() {
	n.t.Helper()
	n.checkLog()
	if got := n.journals(); !slices.Equal(got, []int{n.at}) {
		n.t.Fatalf("the journals of the shards %v have the partition, want only that of shard %d", got, n.at)
	}
}

func (n *movingNode) checkLog() {
	n.t.Helper()
	r := n.owner()
	l := r.log
	if n.replicated {
		if l.Promise() != n.want.promise || l.replica.suspect {
			n.t.Fatalf("the promise is %+v and suspect is %v, want %+v and a trusted log", l.Promise(), l.replica.suspect,
				n.want.promise)
		}
		r.commitAll()
	}
	r.settle()
	if l.StartOffset() != n.want.start || len(l.CorruptRanges()) > 0 || r.sum != n.want.sum {
		n.t.Fatalf("the log starts at %d with the corrupt ranges %v and the state %x, want %d, none and %x",
			l.StartOffset(), l.CorruptRanges(), r.sum, n.want.start, n.want.sum)
	}
	n.reader().check(n.want.start)
}

func (n *movingNode) reader() *storeFixtureOwner {
	return &storeFixtureOwner{fixture: n.owner().fixture, log: n.owner().log, history: n.want.batches}
}

// journals returns the shards whose journals durably have records of the log.
func (n *movingNode) journals() (shards []int) {
	durable := n.fs.Crash(1, dropAll)
	for i, r := range n.shards {
		location := *r.dataDir.Journal(core.ShardID(i))
		if location.Files = durable; n.options.dataDir.JournalDir != "" {
			location.Files = journalView{durable}
		}
		journal, err := replay.Read(&location, 0, slog.New(slog.DiscardHandler))
		if n.must(err); journal.Partitions[movingID] != nil {
			shards = append(shards, i)
		}
	}
	return shards
}

// write appends durable and committed records. A replicated log first leads a new epoch.
func (n *movingNode) write(records, size int) {
	n.t.Helper()
	r, writer := n.owner(), n.reader()
	if n.replicated && r.log.following {
		n.want.promise = Promise{Epoch: n.want.promise.Epoch + 1, Leader: 1}
		r.lead(n.want.promise.Epoch)
	}
	for range records {
		n.must(writer.tryAppend(1, size, core.DurabilitySync))
		r.settle()
	}
	if n.replicated {
		r.commitAll()
		r.settle()
	}
	n.want.batches, n.want.sum = writer.history, r.sum
}

// promise makes a replicated log promise the next epoch, which only its checkpoint records.
func (n *movingNode) promise() {
	if n.replicated {
		n.want.promise.Epoch++
		n.owner().promise(n.want.promise.Epoch)
	}
}

// until runs the stores in turn until a condition holds.
func (n *movingNode) until(what string, ok func() bool) {
	n.t.Helper()
	for turn := 0; !ok(); turn++ {
		if turn == 10_000 {
			n.t.Fatalf("%s did not happen", what)
		}
		r := n.shards[turn%len(n.shards)]
		r.store.Flush(n.clock.mono)
		busy := r.driver.Pending()+len(r.workers.jobs) > 0
		if r.turn(); busy && n.afterTurn != nil {
			n.afterTurn()
		}
	}
}

// idle lets the stores finish their work, including the write marks that wait for a time.
func (n *movingNode) idle() {
	for range 2 {
		for _, r := range n.shards {
			r.tick(markAloneNanos)
		}
	}
}

// recycle makes every journal replace all the files that it has now.
func (n *movingNode) recycle() {
	for _, r := range n.shards {
		r.recycle(5)
		r.settle()
	}
}

// moveSteps names the steps of a move.
var moveSteps = []string{"detach", "claim", "release", "attach"}

// move returns the steps that move the log to a shard. It yields the name of each one that has finished.
func (n *movingNode) move(shard int) iter.Seq[string] {
	return func(yield func(string) bool) {
		from, to := n.owner(), n.shards[shard]
		n.until("settling", func() bool { return from.store.Settle(from.log) })
		d := from.store.Detach(from.log)
		if !yield("detach") {
			return
		}
		var claimed, released bool
		to.store.Claim(d, func() { claimed = true })
		if n.until("the claim", func() bool { return claimed }); !yield("claim") {
			return
		}
		from.store.Release(d, func() { released = true })
		if n.until("the release", func() bool { return released }); !yield("release") {
			return
		}
		to.applied, to.sum = from.applied, from.sum
		to.log, n.at = to.store.Attach(d, to), shard
		yield("attach")
	}
}

// moveTo moves the log to a shard. It calls after, unless that is nil, when each step has finished.
func (n *movingNode) moveTo(shard int, after func(step string)) {
	for step := range n.move(shard) {
		if after != nil {
			after(step)
		}
	}
}

// moveUpTo abandons a move after one of its steps.
func (n *movingNode) moveUpTo(shard int, last string) {
	for step := range n.move(shard) {
		if step == last {
			return
		}
	}
}

// crashes returns copies of the disk after several kinds of power cut, and after kill -9.
func (n *movingNode) crashes() []*mem.FS {
	disks := []*mem.FS{
		n.fs.Crash(1, dropAll),
		n.fs.Crash(1, mem.CrashOptions{Data: mem.FateKeep, Entries: mem.FateKeep, InFlight: mem.FateKeep}),
	}
	for seed := range uint64(3) {
		disks = append(disks, n.fs.Crash(seed, mem.CrashOptions{}), n.fs.Kill(seed))
	}
	return disks
}

// corruptLastGroup returns a function that destroys the group that a shard's journal has written last.
func (n *movingNode) corruptLastGroup(shard int) func(*mem.FS) *mem.FS {
	j := n.shards[shard].store.journal
	path, at := j.current.path, j.position-core.DiskAlignment
	return func(fs *mem.FS) *mem.FS {
		(&fixture{t: n.t, fs: fs}).patch(path, at, slices.Repeat([]byte{0xa5}, core.DiskAlignment))
		return fs
	}
}
