package diskfault

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	// resumeTime is how long after the last failure any step of a scene may take.
	resumeTime = 60e9
	// restartDelay is how long a supervisor waits before it restarts a broker during an outage.
	restartDelay = 10e9
	// Small segments roll soon, and the smallest journal is quick to scan.
	segmentBytes, journalFiles = 128 << 10, 3
)

// run is one execution of a scene's script. Its methods advance the simulated time until they have succeeded.
// After a failure they panic with errFailed, so scripts have no error handling.
type run struct {
	*world.World
	*model
	scene    *stagedScene
	injector injector
	clients  *client.Cluster
	conns    map[*world.Node]*client.Conn

	stage      string // for failure messages
	started    []*world.Node
	conditions map[*world.Node]func(*mem.FS) // see impair
	complaints []string                      // lesser failures, which are reported only if no data is lost
	jobs       map[string]bool               // the kinds of job that have run while faults were possible
}

var errFailed = errors.New("the run has failed")

// snapshot is everything that outlasts the processes of a run.
type snapshot struct {
	disks   []*mem.FS
	boots   []int
	objects map[string][]byte
	elapsed int64
	model   *model
}

func newRun(s *stagedScene) *run {
	w := world.New(*seed, s.nodes)
	r := &run{World: w, model: new(model), scene: s, stage: "during the scene",
		conns: map[*world.Node]*client.Conn{}, jobs: map[string]bool{}, conditions: map[*world.Node]func(*mem.FS){}}
	r.injector = injector{World: w, listsMeta: s.listsMeta, repeats: map[repeat]int{}, stackSeeds: maphash.MakeSeed()}
	w.Plan = world.Plan{Shards: 1, Reactors: 1, Light: true, LongOutage: true, DiskFaults: true,
		RequestSlots: 32, ResponseSlots: 32, MessageSlots: 128,
		IngestBytes: 4 << 20, LocalBytes: 16 << 20, HoldBytes: 16 << 20, CacheBytes: 32 << 10, WindowBudget: 32 << 20,
		SegmentBytes: segmentBytes, FlushBytes: 8 << 10, Credit: 4 << 20, ScheduleBytes: 32 << 10}
	w.Network.DelayMax = 100e3
	if s.bucket {
		w.AddBucket(world.Unwatched{})
		w.Bucket.Intercept = r.injector.onBucket
	}
	w.OnStart = append(w.OnStart, r.configureNode)
	w.OnShard = append(w.OnShard, r.configureShard)
	w.OnLog = append(w.OnLog, r.checkLog)
	w.Heal() // no random faults
	w.Plan.JobDelayMax = 500e3
	for _, n := range w.Nodes {
		n.Shards = cmp.Or(s.shards, 1)
		n.Blame(world.Never)
	}
	return r
}

// configureNode makes background work frequent. Backoffs and timeouts keep their defaults.
func (r *run) configureNode(n *world.Node, o *loop.StepOptions) {
	c := &n.Config
	if r.Clustered {
		o.Cluster.RenewInterval = 0      // the default
		c.Storage.SegmentSize = core.MiB // a cluster accepts no less, so its topics roll by age
	}
	c.Broker.BalanceShards, c.Storage.JournalSize = false, journalFiles*c.Storage.JournalFileSize
	c.Storage.SegmentTime, c.Storage.ScrubInterval = time.Hour, core.DurationUnlimited
	c.Storage.RetentionInterval, c.Storage.CompactionInterval = 500*time.Millisecond, 500*time.Millisecond
	c.Cluster.SuspectTimeout, c.Cluster.RebuildAfter, c.Cluster.CopyRate = time.Hour, 0, core.SizeUnlimited
	if r.scene.configure != nil {
		r.scene.configure(c)
	}
	if apply := r.conditions[n]; apply != nil {
		apply(n.Files)
	}
	r.injector.attach(n)
	if r.injector.inOutage() {
		n.DownUntil = min(r.Clock.Elapsed+restartDelay, r.injector.busyUntil)
	}
}

func (r *run) configureShard(o *port.Options) {
	o.Rules.GroupsPartitions = 1
	o.Remote.ObjectAge, o.Remote.ObjectBytes, o.Remote.BlockBytes = time.Second, 64<<10, 16<<10
	if r.scene.configureShard != nil {
		r.scene.configureShard(o)
	}
}

// execute runs a script, and returns its failure or the broker's panic.
func (r *run) execute(script func()) (err error) {
	defer r.AbandonProcesses()
	defer r.ReplaceEntropy()()
	defer func() {
		if p := recover(); p != nil && p != errFailed {
			r.Fail("panic: %v\n%s", p, debug.Stack())
		}
		if err = r.Failed; r.Trace.Loud {
			for _, n := range r.Nodes {
				printFiles(n, ".")
			}
		}
	}()
	r.clients = client.NewCluster(r.World)
	script()
	return nil
}

func (r *run) save() *snapshot {
	s := &snapshot{objects: map[string][]byte{}, elapsed: r.Clock.Elapsed, model: r.model}
	for _, n := range r.Nodes {
		s.disks, s.boots = append(s.disks, n.Files.Kill(0)), append(s.boots, n.Boots)
	}
	if r.Bucket != nil {
		for _, key := range r.Bucket.Store.Keys("") {
			s.objects[key], _ = r.Bucket.Store.Object(key)
		}
	}
	return s
}

func (r *run) load(s *snapshot) {
	r.Random = rand.New(rand.NewPCG(*seed, 2)) // IDs must differ from those on the disks
	r.Clock.Elapsed, r.model = s.elapsed+1e9, s.model.clone()
	for i, n := range r.Nodes {
		n.Files, n.Boots = s.disks[i].Kill(0), s.boots[i]
	}
	for key, object := range s.objects {
		r.Bucket.Store.Put(key, object)
	}
}

func (r *run) fail(format string, args ...any) {
	r.Fail(format, args...)
	panic(errFailed)
}

func (r *run) must(err error) {
	if err != nil {
		r.fail("%v", err)
	}
}

// until advances the time until done, which may be nil, returns true, or for a duration.
func (r *run) until(limit int64, done func() bool) bool {
	reached := r.Until(r.Clock.Elapsed+limit, done)
	if r.Failed != nil {
		panic(errFailed)
	}
	return reached
}

func (r *run) sleep(duration int64) { r.until(duration, nil) }

// poll calls missing, with growing pauses, until it returns "" or work should long have resumed.
func (r *run) poll(missing func() string) string {
	began := r.Clock.Elapsed
	for pause := int64(2e6); ; pause = min(pause*3/2, 2e9) {
		if what := missing(); what == "" || r.Clock.Elapsed > max(began, r.injector.busyUntil)+resumeTime {
			return what
		}
		r.sleep(pause)
	}
}

func (r *run) await(missing func() string) {
	if what := r.poll(missing); what != "" {
		r.fail("work does not resume: %s; %s", what, r.Describe())
	}
}

// awaitCleanup is await for work that the rest of a run can do without.
func (r *run) awaitCleanup(missing func() string) {
	if what := r.poll(missing); what != "" {
		r.complaints = append(r.complaints, "work does not resume: "+what)
	}
}

// watch lets the operations of the bucket and of some nodes' disks fail from now on.
func (r *run) watch(nodes ...*world.Node) {
	r.injector.watching, r.injector.victims = true, nodes
}

// heal lets the fault run its course, and then ends it.
func (r *run) heal() {
	in := &r.injector
	if in.fault != nil && in.hits == 0 {
		r.fail("the fault did not happen: the scene had only %d operations", in.seen)
	}
	r.sleep(max(in.busyUntil-r.Clock.Elapsed, 0) + 1)
	in.watching = false
	r.Note("the fault ends")
	r.stage = "after the fault"
}

// start starts the nodes that are down, or only the given ones, and waits until they serve.
func (r *run) start(nodes ...*world.Node) {
	if nodes == nil {
		nodes = r.Nodes
	}
	for _, n := range nodes {
		if n.KeptDown = false; !slices.Contains(r.started, n) { // afterward, the world restarts it
			r.started = append(r.started, n)
			n.Start()
		}
	}
	r.await(func() string {
		for _, n := range nodes {
			if n.State != world.NodeUp {
				return fmt.Sprintf("%v does not serve; its last failed startup said: %v", n, n.StartErr)
			}
		}
		return ""
	})
}

// stop shuts down nodes cleanly.
func (r *run) stop(nodes ...*world.Node) {
	r.await(func() (missing string) {
		for _, n := range nodes {
			if n.KeptDown = true; n.State != world.NodeDown {
				n.Stop()
				missing = n.String() + " does not stop"
			}
		}
		return missing
	})
}

func (r *run) kill(nodes ...*world.Node) {
	for _, n := range nodes {
		n.KeptDown = true
		n.Kill()
	}
}

// dropUnsynced reboots the machines of nodes that are down. Everything that was not fsynced is lost.
func (r *run) dropUnsynced(nodes ...*world.Node) {
	for _, n := range nodes {
		n.Boots++
		n.Files = n.Files.Crash(0, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	}
}

// unwatched runs code of the test itself that uses a disk.
func (r *run) unwatched(do func()) {
	watching := r.injector.watching
	r.injector.watching = false
	do()
	r.injector.watching = watching
}
