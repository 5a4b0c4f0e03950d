package main

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	reactor "github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

// tieringRun checks tiered storage on one or more nodes. Sizes and intervals are so small that a
// few seconds cover what takes a real cluster weeks.
type tieringRun struct {
	*cluster
	options     port.RemoteOptions
	segmentTime time.Duration
	clustered   bool // the run began as a cluster; a restored one may continue as a single broker
	bucket      *bucket
	clusterID   string // it changes with each restore

	partitions   []*tieredPartition // of all topics that clients use
	events       *tieredTopic       // it is trimmed, and its tiering is turned off and on
	tieredTopics []*tieredTopic
	transactor   *transactor // these are nil if the run has none
	timers       *timers
	table        *table

	twin       *cluster // the running clone, or nil
	mayFence   bool     // from the start of a clone until the operator has resumed everything
	bootstraps bool     // the restored node has no other nodes to ask for its cluster
	operating  bool     // the operator changes topics
	corruptAt  int64    // when a cluster last had a leader that knew of flipped bits in its log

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

// tieringFaults are the cluster faults of tiering runs. Those that depose a leader quickly are listed
// twice.
var tieringFaults = []string{"kill", "kill", "stop", "power", "power", "blackout", "split", "cut", "reject",
	"reject", "reset", "delay", "pause", "pause", "stuck", "disk", "read", "full", "flip", "move", "move",
	"drain", "exchange", "replace", "replace"}

// restoredFaults are the faults after a restore, when some partitions may have only one replica.
var restoredFaults = []string{"kill", "stop", "power", "split", "reject", "pause", "move"}

func (w *world) planTiering() *tieringRun {
	p := &w.plan
	w.kafkaRun, p.reactors, p.light = true, 1, !w.chance(20)
	p.time, p.endEvery = w.between(1500e6, 3500e6), w.between(600e6, 2500e6)
	p.diskLatencyMax, p.jobDelayMax = pick[int64](w, 200e3, 3e6, 10e6), min(p.jobDelayMax, 20e6)
	r := &tieringRun{clustered: w.cluster != nil,
		segmentTime: pick(w, time.Second, time.Hour)}
	block := pick[int64](w, 512, 2<<10)
	r.options = port.RemoteOptions{
		BlockBytes: block, ObjectBytes: 4 * block, PointTailBytes: block, DownloadBytes: 4 * block,
		PageEntries: 2, ListKeys: pick(w, 7, 0, 0), ObjectAge: 500e6, RestorePointInterval: pointInterval,
		SweepInterval: deleteDelay, FullSweepInterval: deleteDelay,
		CompactionCheckInterval: 300e6, RewriteInterval: pick[time.Duration](w, 1e9, 3e9),
		BackoffMin: 10e6, BackoffMax: 100e6, DownloadBackoffMin: 10e6, DownloadBackoffMax: 100e6,
		CacheTime: 50e6, FailureTime: 100e6,
		SnapshotInterval: 100e6, CheckInterval: checkInterval, PurgeDelay: deleteDelay, PurgeInterval: 500e6,
	}
	if w.chance(4) {
		r.options.MemoryBytes = tinyMemoryBytes
	}
	r.bucket = newBucket(r, w)
	return r
}

// configure adjusts a node's next process. It does nothing in other kinds of run.
func (r *tieringRun) configure(n *node, o *reactor.StepOptions) {
	if r == nil {
		return
	}
	c := o.Config
	c.Storage.SegmentTime, c.Storage.CompactionInterval = r.segmentTime, 4*retentionInterval
	c.Remote.URL, o.Bucket = "s3://simulated", r.bucket.driver(n)
	if o.Cluster != nil {
		o.Cluster.Bootstrap = r.bootstraps
	}
	o.Adjust = func(o *port.Options) {
		r.options.MemoryBytes = cmp.Or(r.options.MemoryBytes, o.Remote.MemoryBytes)
		o.Remote, o.AbortedRangesMax = r.options, 2
		o.Rules.GroupsPartitions = 1 // idle partitions would only make a run slower
	}
}

func (r *tieringRun) run(w *world) {
	r.cluster = w.withRightClocks()
	r.batches = map[int64]*sentBatch{}
	defer r.stopClone()
	r.chooseTieringFaults(tieringFaults)
	r.await(clusterHealTime, r.allServe)
	if r.failed != nil {
		return
	}
	r.clusterID = r.newestView().ClusterID()
	r.createTopics()
	if r.failed != nil {
		return
	}
	r.startClients()
	r.operating = true
	r.runFaults(r.plan.time)
	// Consecutive seeds take turns, so that a short series of runs has every incident.
	switch w.seed % 8 {
	case 1, 4:
		r.destroyAndRestoreTwice()
	case 2:
		r.startCloneAndDelete()
	case abandonTurn:
		r.abandonPartition()
	case 7:
		r.startCloneAndDelete()
		r.destroyAndRestore(true)
	}
	r.auditTiering()
}

// chooseTieringFaults enables a few kinds of fault.
func (r *tieringRun) chooseTieringFaults(names []string) {
	if r.only != nil && r.counts.tiering[eventRestore] == 0 {
		names = r.only
	}
	r.kinds, r.factorMin = nil, 0
	for range 1 + r.random.IntN(4) {
		f := clusterFaultNamed(pick(r.world, names...))
		if r.kinds = append(r.kinds, f); f.name == "flip" || f.name == "replace" {
			r.factorMin = 3
		}
	}
	if r.clustered && r.seed%8 == abandonTurn { // the other topics must survive the loss of a node
		r.factorMin = 3
	}
}

// runFaults injects faults for a while, and does not heal them.
func (r *tieringRun) runFaults(duration int64) {
	if r.failed != nil {
		return
	}
	r.healed, r.faults.on = false, true
	if r.world.cluster != nil {
		r.faults.later(200e6, 1500e6, r.strike)
	} else {
		r.faults.begin()
	}
	r.bucket.beginFaults()
	if r.operating {
		r.faults.later(100e6, 500e6, r.operate)
	}
	r.until(r.clock.monotonic+duration, nil)
}

// recover heals all faults, and waits until every partition accepts batches. Producers then continue.
func (r *tieringRun) recover() {
	r.operating = false
	r.heal()
	r.bucket.heal()
	r.await(clusterHealTime, r.allServe)
	r.await(clusterHealTime, r.changed)
	r.awaitWrites(clusterHealTime, 1)
	r.writeAfter = math.MaxInt64
}

// recoverFully also waits for the faults that outlast healing. The loss bound and the detection of a
// clone both require a cluster that doesn't hang.
func (r *tieringRun) recoverFully() {
	r.recover()
	r.await(clusterHealTime, func() string {
		hangs := func(n *node) bool { return n.pausedUntil > r.clock.monotonic }
		if r.clock.monotonic < r.faults.stalledUntil || slices.ContainsFunc(r.nodes, hangs) {
			return "a disk or a node still hangs"
		}
		return r.bucketUnusable()
	})
}

// bucketUnusable describes why the cluster cannot use the bucket, or returns "".
func (r *tieringRun) bucketUnusable() string {
	problem := "there is no controller"
	for _, n := range r.nodes {
		switch {
		case n.leaves:
		case n.state != nodeUp || !n.step.BucketUsable():
			return n.String() + " cannot use the bucket"
		case n.step.RemoteStatus.Load().Controller:
			problem = ""
		}
	}
	return problem
}

// leaderNode returns the node that leads a destination according to the newest metadata, or any node.
func (r *tieringRun) leaderNode(to destination) *node {
	if _, leader := to.in(r.newestView()); leader != 0 {
		return r.nodes[leader-1]
	}
	return pick(r.world, r.nodes...)
}

func (r *tieringRun) count(e tieringEvent) { r.counts.tiering[e]++ }

// partitionIDs returns the IDs of a topic's partitions, or nil if no node knows the topic.
func (r *tieringRun) partitionIDs(topic string) (ids []core.PartitionID) {
	if view := r.newestView(); view != nil && view.TopicByName(topic) != nil {
		for _, p := range view.TopicByName(topic).Partitions {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
