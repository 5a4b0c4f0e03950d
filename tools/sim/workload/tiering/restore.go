package tiering

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// lossBound is the most that a restore may lose of a healthy cluster's work. A restore point waits for
// its interval, an open transaction, and a request that began before the faults were healed. The rest
// is for uploads and backoff.
const lossBound = pointInterval + transactionTimeout + world.BucketTimeout + 450e6

func (r *Run) destroyAndRestoreTwice() {
	r.destroyAndRestore(true)
	r.destroyAndRestore(r.Chance(2))
}

// destroyAndRestore destroys all nodes, restores the cluster from the bucket, and restarts the clients.
// With protect, the cluster is first healthy for long enough to protect all its work.
func (r *Run) destroyAndRestore(protect bool) {
	if protect {
		r.protect()
	}
	r.runFaults(r.Between(0, world.Pick[int64](r.World, 50e6, 1e9)))
	if r.Failed != nil {
		return
	}
	ahead := r.events.logs[0].readToEnd()
	if i := slices.IndexFunc(r.partitions, func(p *tieredPartition) bool { return p.tiered.untiered }); i >= 0 {
		ahead = r.partitions[i].readToEnd()
	}
	r.destroyCluster()
	if r.restore(); r.Failed != nil {
		return
	}
	if r.startRestored(); r.Failed != nil {
		return
	}
	r.checkTruncation(ahead)
	r.grow()
	r.startClients()
}

// protect heals the cluster, marks its progress, and lets it run for the loss bound.
func (r *Run) protect() {
	r.recoverFully()
	r.settleTiering(true)
	r.timers.scheduleLate()
	for _, p := range r.partitions {
		if p.tiered.untiered {
			continue
		}
		p.protected = progressMark{end: p.End, trimmed: p.TrimDone, committed: -1, deleted: p.Topic.Deleted}
		if p.stream != nil {
			p.protected.committed = p.stream.Committed
		}
		if p.queue != nil {
			p.protected.low = p.queue.Low
		}
	}
	if x := r.transactor; x != nil {
		x.protected = x.committed
	}
	r.timers.protect()
	r.protectedAt = r.Clock.Elapsed
	r.Note("protected")
	r.awaitLossBound()
}

// awaitLossBound lets the cluster run for the loss bound. A leader with a corrupt log uploads nothing
// until another replica has taken over, which takes seconds, so the time counts from then. It also counts
// from the end of an overdue transaction.
func (r *Run) awaitLossBound() {
	r.Sleep(lossBound)
	r.Await(world.HealTime, func() string {
		if r.corruptAt > 0 && r.Clock.Elapsed < r.corruptAt+lossBound {
			return "a leader's log stays corrupt"
		}
		if r.overdueAt > 0 && r.Clock.Elapsed < r.overdueAt+lossBound {
			return "a transaction stays open"
		}
		return ""
	})
}

// hasOverdueTransaction reports whether a transaction from before the progress mark still holds back a
// leader's stable offset a whole timeout later. The timeout starts only when the coordinator learns of
// the transaction. After a network fault, the leader may back off for seconds before it resends the join.
func (r *Run) hasOverdueTransaction(p *port.Partition) bool {
	state, ok := p.Transactions.(*intent.State)
	elapsed := r.Clock.Elapsed - r.protectedAt
	if !ok || r.protectedAt == 0 || elapsed <= transactionTimeout {
		return false
	}
	_, age := state.OpenIntents()
	return age > elapsed && p.StableOffset() < p.HighWatermark()
}

// readToEnd returns the position of a consumer that has read all it can of the partition.
func (p *tieredPartition) readToEnd() *client.Consumer {
	r := p.run
	k := r.NewConsumer(p.History)
	k.Next = max(0, k.History.End-1)
	r.Until(r.Clock.Elapsed+100e6, func() bool { k.Fetch(); return k.Epoch >= 0 })
	return k
}

// destroyCluster ends all nodes and clients.
func (r *Run) destroyCluster() {
	r.Destroy()
	r.timers.destroyed()
	r.Conns, r.Operator.Conns, r.Disrupted = nil, nil, true
	r.ForgetClients()
	r.Operator.ForgetClients()
	r.faults.Enabled = nil
}

// restore runs "pulsemq remote restore" on the disk of a new node.
func (r *Run) restore() {
	n := r.AddNode()
	config := r.Plan.Config(n.ID)
	config.Broker.Shards = n.Shards
	lost := r.clusterID
	plan, err := restore.NewPlan(context.Background(), restore.Options{Store: r.Bucket, Cluster: r.clusterID,
		Config: &config})
	if err == nil {
		r.clusterID, err = plan.Execute(context.Background(), restore.Target{Files: n.Files, Rand: r.Source(),
			Now: time.Unix(0, n.Now())})
	}
	if err != nil {
		r.Fail("the restore fails: %v", err)
		return
	}
	for _, p := range r.partitions {
		// A restore adds the later objects only if it finds fewer than two restore points.
		end := p.pointEnd(lost)
		if i := slices.IndexFunc(plan.Topics, func(t restore.Topic) bool { return t.Name == p.Topic.Name }); i >= 0 &&
			len(r.contents.points[pointDir{lost, p.id}]) < 2 {
			end = max(end, int64(plan.Topics[i].Ends[p.Number]))
		}
		p.expectRestore(end)
	}
	r.Count(eventRestore)
	n.Files = n.Files.Crash(r.Random.Uint64(), mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop})
}

// pointEnd returns where the partition's highest restore point in a cluster's prefix ends, or 0.
func (p *tieredPartition) pointEnd(cluster string) int64 {
	if points := p.run.contents.points[pointDir{cluster, p.id}]; len(points) > 0 {
		return int64(points[len(points)-1].next)
	}
	return 0
}

// expectRestore reduces what is known about the partition to the records below an offset, which must
// include all protected ones.
func (p *tieredPartition) expectRestore(end int64) {
	r := p.run
	if p.protected.deleted {
		return
	}
	if end < p.protected.end {
		p.Fail("lost: its restore point ends at %d, and %d was committed before the loss bound", end, p.protected.end)
	}
	if end < p.End && p.tiered.untiered {
		r.Count(eventUntieredRestored)
	} else if end < p.End {
		r.Count(eventRestoreLoss)
	}
	maps.DeleteFunc(p.At, func(offset int64, b *client.Batch) bool {
		b.Rejected = b.Rejected || offset >= end // so it must never appear again
		return offset >= end
	})
	maps.DeleteFunc(p.Skipped, func(offset int64, _ bool) bool { return offset >= end })
	p.End, p.TrimAsked, p.TrimDone = end, min(p.TrimAsked, end), min(p.protected.trimmed, end)
	p.epoch, p.leader, p.manifest, p.start, p.localStart = 0, nil, nil, 0, 0
	p.forgetUnsureJobs()
}

// startRestored starts the restored node, and checks that each partition is as it was at its restore
// point.
func (r *Run) startRestored() {
	n := r.Nodes[0]
	r.Clustered, r.Size = r.wasCluster && r.Chance(2), 1
	r.bootstraps = true
	n.Start()
	if r.Chance(3) {
		r.Sleep(r.Between(0, 20e6))
		n.PowerCut()
	}

	r.Await(world.HealTime, r.AllServe)
	r.bootstraps = false
	for _, t := range r.tieredTopics {
		if exists := r.partitionIDs(t.Name) != nil; exists == t.logs[0].protected.deleted && r.Failed == nil {
			r.Fail("the restored cluster has %s: %v", t.Name, exists)
		}
	}
	for _, p := range r.partitions {
		if r.Failed == nil && !p.Topic.Deleted && !p.Topic.DeadLetters {
			p.auditRestored()
		}
	}
	if b := r.table; b != nil && r.Failed == nil {
		if end := b.audit(); end != b.log.End {
			b.log.Fail("it is restored up to %d, and its restore point ends at %d", end, b.log.End)
		}
		b.writes = b.writes[:b.log.End]
	}
}

// auditRestored checks that the log has the records of its restore point, and no others.
func (p *tieredPartition) auditRestored() {
	want := p.End
	start, end, records := p.readLog()
	if p.auditLog(start, records); end != want {
		p.Fail("it is restored up to %d, and its restore point ends at %d", end, want)
	}
}

// checkTruncation checks that a consumer that had read past the restore point is sent back.
func (r *Run) checkTruncation(old *client.Consumer) {
	h := old.History
	if old.Epoch < 0 || old.Next <= h.End {
		return
	}
	r.Count(eventTruncatedReader)
	r.Admin.Retry(&proto.FetchRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1, Offset: old.Next,
		LastEpoch: old.Epoch, MaxBytes: 1000}, func(m proto.Message, e *proto.Error) bool {
		if m == nil && (e == nil || client.IsTransient(e)) {
			return false
		}
		truncated := e != nil && e.Truncation != nil && e.Truncation.EndOffset == h.End
		expired := e != nil && e.Offsets != nil && e.Offsets.Earliest == h.End // no epoch is left to compare
		if !truncated && !expired {
			h.Fail("a consumer that had read up to %d is told %v, and the log is restored up to %d", old.Next, e, h.End)
		}
		return true
	})
	r.Await(world.HealTime, r.Changed)
}

// grow adds two nodes to a restored cluster, and gives every topic three replicas.
func (r *Run) grow() {
	for _, t := range r.Topics {
		t.Factor = 1
	}
	if !r.Clustered {
		return
	}
	r.Count(eventRestoredCluster)
	r.faults.Enable(restoredFaults, 1+r.Random.IntN(4))
	r.FactorMin = 0
	for range 2 {
		r.AddNode().Start()
	}
	r.Await(world.HealTime, r.AllServe)
	for _, t := range r.Topics {
		if _, internal := proto.ScheduledFor(t.Name); !t.Deleted && !internal {
			r.Admin.Retry(&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: t.Name,
				Factor: core.FactorAuto}, func(m proto.Message, _ *proto.Error) bool { return m != nil })
		}
	}
}
