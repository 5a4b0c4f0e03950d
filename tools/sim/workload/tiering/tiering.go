// Package tiering checks tiered storage, restores and clones.
package tiering

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run checks tiered storage on one or more nodes. Sizes and intervals are so small that a
// few seconds cover what takes a real cluster weeks.
type Run struct {
	*client.Cluster
	options     port.RemoteOptions
	segmentTime time.Duration
	faults      *fault.Injector
	wasCluster  bool // the run began as a cluster; a restored one may continue as a single broker
	contents    *bucketIndex
	clusterID   string // it changes with each restore

	partitions   []*tieredPartition // of all topics that clients use
	events       *tieredTopic       // it is trimmed, and its tiering is turned off and on
	tieredTopics []*tieredTopic
	transactor   *transactor // these are nil if the run has none
	timers       *timers
	table        *table

	twin        *client.Cluster // the running clone, or nil
	twinClaimed bool            // the clone has uploaded a snapshot
	twinIsCopy  bool            // the clone's nodes know that their data directories are copies
	mayFence    bool            // from the start of a clone until the operator has resumed everything
	bootstraps  bool            // the restored node has no other nodes to ask for its cluster
	bucketLost  bool            // from the loss of the bucket until the operator has recovered from it
	missing     string          // the last report of a missing object
	missingAt   int64
	operating   bool  // the operator changes topics
	corruptAt   int64 // when a cluster last had a leader that knew of flipped bits in its log

	protectedAt int64 // when the progress that a restore must bring back was last marked
	overdueAt   int64 // when a transaction from before then was last open beyond its timeout
}

// The intervals of a run, in nanoseconds.
const (
	pointInterval = 250e6
	checkInterval = 250e6
	// deleteDelay is how long a new leader or controller waits before it deletes. Clones must notice
	// each other within this time.
	deleteDelay = 1e9
)

// tinyMemoryBytes gives the block cache an arena that holds slabs of only one size at a time. The cache
// is therefore full whenever a reader needs a block of another size.
const tinyMemoryBytes = 4 << 20

// restoredFaults are the faults after a restore, when some partitions may have only one replica.
var restoredFaults = []string{"kill", "stop", "power", "split", "reject", "pause", "move"}

func New(c *client.Cluster, f *fault.Injector) *Run {
	w, p := c.World, &c.Plan
	c.OwnTiering, p.SkipShutdown = true, !w.Chance(8)
	c.Paces = []int64{100e6, 100e6, 100e6, 200e6, 600e6} // tiny objects make each batch expensive
	p.Kafka, p.Reactors, p.Light = true, 1, !w.Chance(20)
	p.Time, p.EndEvery = w.Between(1500e6, 3500e6), w.Between(600e6, 2500e6)
	p.DiskLatencyMax, p.JobDelayMax = world.Pick[int64](w, 200e3, 3e6, 10e6), min(p.JobDelayMax, 20e6)
	r := &Run{Cluster: c, faults: f, wasCluster: w.Clustered,
		segmentTime: world.Pick(w, time.Second, time.Hour)}
	block := world.Pick[int64](w, 512, 2<<10)
	r.options = port.RemoteOptions{
		BlockBytes: block, ObjectBytes: 4 * block, PointTailBytes: block, DownloadBytes: 4 * block,
		PageEntries: 2, ListKeys: world.Pick(w, 7, 0, 0), ObjectAge: 500e6, RestorePointInterval: pointInterval,
		SweepInterval: deleteDelay, FullSweepInterval: deleteDelay,
		CompactionCheckInterval: 300e6, RewriteInterval: world.Pick[time.Duration](w, 1e9, 3e9),
		BackoffMin: 10e6, BackoffMax: 100e6, DownloadBackoffMin: 10e6, DownloadBackoffMax: 100e6,
		CacheTime: 50e6, FailureTime: 100e6,
		SnapshotInterval: 100e6, CheckInterval: checkInterval, IdleCheckInterval: 2*checkInterval - 1,
		PurgeDelay: deleteDelay, PurgeInterval: 500e6,
	}
	if w.Chance(4) {
		r.options.MemoryBytes = tinyMemoryBytes
	}
	r.contents = newBucketIndex(r)
	w.AddBucket(r.contents)
	w.OnStart, w.OnShard = append(w.OnStart, r.configureNode), append(w.OnShard, r.configureShard)
	w.OnTurn, w.OnLog = append(w.OnTurn, r.afterTurn), append(w.OnLog, r.sawCopy)
	f.Favor("kill", "kill", "power", "power", "reject", "reject", "pause", "pause", "move", "move", "replace", "replace")
	if w.Clustered && w.Seed%8 == abandonTurn { // the other topics must survive the loss of a node
		c.FactorMin = 3
	}
	return r
}

func (r *Run) configureNode(n *world.Node, o *loop.StepOptions) {
	n.Config.Storage.SegmentTime, n.Config.Storage.CompactionInterval = r.segmentTime, 4*world.RetentionInterval
	if r.twinIsCopy && n.World != r.World {
		o.AdoptCopy = func() { r.Fail("%v of a copy has adopted its data directory", n) }
	}
	if o.Cluster != nil {
		o.Cluster.Bootstrap = r.bootstraps
	}
}

func (r *Run) configureShard(o *port.Options) {
	r.options.MemoryBytes = cmp.Or(r.options.MemoryBytes, o.Remote.MemoryBytes)
	adopt := o.Remote.AdoptCopy
	o.Remote, o.AbortedRangesMax = r.options, 2
	o.Remote.AdoptCopy = adopt
	o.Rules.GroupsPartitions = 1 // idle partitions would only make a run slower
}

func (r *Run) Start() {
	r.Await(world.HealTime, r.AllServe)
	if r.Failed != nil {
		return
	}
	r.clusterID = r.NewestView().ClusterID()
	r.createTopics()
	if r.Failed != nil {
		return
	}
	r.startClients()
	r.operating = true
	r.faults.During(func() {
		r.Bucket.BeginFaults()
		r.Repeat(100e6, 500e6, r.operate)
	})
}

// Check runs an incident, and then checks every guarantee. The other workloads have finished.
func (r *Run) Check() {
	defer r.stopClone()
	for _, other := range r.Workloads {
		if other != r.Cluster {
			other.StopClients()
		}
	}
	r.Workloads, r.faults.OnBegin = []*client.Cluster{r.Cluster}, []func(){r.Bucket.BeginFaults}
	if r.losesBucket() {
		r.loseBucket()
	}
	// Consecutive seeds take turns, so that a short series of runs has every incident.
	switch r.Seed % 8 {
	case 0:
		r.startCopyAndDelete()
	case 1, 4:
		r.destroyAndRestoreTwice()
	case 2:
		r.startCloneAndDelete()
	case 3:
		r.moveToNewDisks()
	case abandonTurn:
		r.abandonPartition()
	case 6:
		r.runDrill()
	case 7:
		r.startCloneAndDelete()
		r.destroyAndRestore(true)
	}
	r.auditTiering()
	r.Calm = false // a leader may stop with an uncommitted frame
}

// runFaults injects faults for a while, and does not heal them.
func (r *Run) runFaults(duration int64) {
	if r.Failed != nil {
		return
	}
	r.faults.Begin()
	r.Sleep(duration)
}

// Recover heals all faults, and waits until every partition accepts batches. Producers then continue.
func (r *Run) Recover() {
	r.operating = false
	for _, t := range r.Topics {
		t.Deletable = false
	}
	r.Heal()
	r.Await(world.HealTime, r.AllServe)
	r.Await(world.HealTime, r.Changed)
	r.AwaitWrites(world.HealTime, 1)
	r.WriteAfter = math.MaxInt64
}

// recoverFully also waits for the faults that outlast healing. The loss bound and the detection of a
// clone both require a cluster that doesn't hang.
func (r *Run) recoverFully() {
	r.Recover()
	r.Await(world.HealTime, func() string {
		hangs := func(n *world.Node) bool { return n.PausedUntil > r.Clock.Elapsed }
		if r.Clock.Elapsed < r.StalledUntil || slices.ContainsFunc(r.Nodes, hangs) {
			return "a disk or a node still hangs"
		}
		return r.bucketUnusable()
	})
}

// bucketUnusable describes why the cluster cannot use the bucket, or returns "".
func (r *Run) bucketUnusable() string {
	problem := "there is no controller"
	for _, n := range r.Nodes {
		switch {
		case n.Leaves, n.MissesMetadata():
		case n.State != world.NodeUp || !n.Step.BucketUsable():
			return n.String() + " cannot use the bucket"
		case n.Step.RemoteStatus.Load().Controller:
			problem = ""
		}
	}
	return problem
}

// leaderNode returns the node that leads a destination according to the newest metadata, or any node.
func (r *Run) leaderNode(to client.Destination) *world.Node {
	if _, leader := to.In(r.NewestView()); leader != 0 {
		return r.Nodes[leader-1]
	}
	return world.Pick(r.World, r.Nodes...)
}

// partitionIDs returns the IDs of a topic's partitions, or nil if no node knows the topic.
func (r *Run) partitionIDs(topic string) (ids []core.PartitionID) {
	if view := r.NewestView(); view != nil && view.TopicByName(topic) != nil {
		for _, p := range view.TopicByName(topic).Partitions {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
