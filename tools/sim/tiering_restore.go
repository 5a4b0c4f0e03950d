package main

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
)

// lossBound is the most that a restore may lose of a healthy cluster's work. A restore point waits for
// its interval, an open transaction, and a request that began before the faults were healed. The rest
// is for uploads and backoff.
const lossBound = pointInterval + transactionTimeout + bucketTimeout + 450e6

func (r *tieringRun) destroyAndRestoreTwice() {
	r.destroyAndRestore(true)
	r.destroyAndRestore(r.chance(2))
}

// destroyAndRestore destroys all nodes, restores the cluster from the bucket, and restarts the clients.
// With protect, the cluster is first healthy for long enough to protect all its work.
func (r *tieringRun) destroyAndRestore(protect bool) {
	if protect {
		r.protect()
	}
	r.runFaults(r.between(0, pick[int64](r.world, 50e6, 1e9)))
	if r.failed != nil {
		return
	}
	ahead := r.events.logs[0].readToEnd()
	if i := slices.IndexFunc(r.partitions, func(p *tieredPartition) bool { return p.tiered.untiered }); i >= 0 {
		ahead = r.partitions[i].readToEnd()
	}
	r.destroy()
	if r.restore(); r.failed != nil {
		return
	}
	if r.startRestored(); r.failed != nil {
		return
	}
	r.checkTruncation(ahead)
	r.grow()
	r.startClients()
}

// protect heals the cluster, marks its progress, and lets it run for the loss bound.
func (r *tieringRun) protect() {
	r.recoverFully()
	r.settleTiering(true)
	r.timers.scheduleLate()
	for _, p := range r.partitions {
		if p.tiered.untiered {
			continue
		}
		p.protected = progressMark{end: p.end, trimmed: p.trimDone, committed: -1, deleted: p.topic.deleted}
		if p.stream != nil {
			p.protected.committed = p.stream.committed
		}
		if p.queue != nil {
			p.protected.low = p.queue.low
		}
	}
	if x := r.transactor; x != nil {
		x.protected = x.committed
	}
	r.timers.protect()
	r.protectedAt = r.clock.monotonic
	r.note("protected")
	r.awaitLossBound()
}

// awaitLossBound lets the cluster run for the loss bound. A leader with a corrupt log uploads nothing
// until another replica has taken over, which takes seconds, so the time counts from then. It also counts
// from the end of an overdue transaction.
func (r *tieringRun) awaitLossBound() {
	r.until(r.clock.monotonic+lossBound, nil)
	r.await(clusterHealTime, func() string {
		if r.corruptAt > 0 && r.clock.monotonic < r.corruptAt+lossBound {
			return "a leader's log stays corrupt"
		}
		if r.overdueAt > 0 && r.clock.monotonic < r.overdueAt+lossBound {
			return "a transaction stays open"
		}
		return ""
	})
}

// hasOverdueTransaction reports whether a transaction from before the progress mark still holds back a
// leader's stable offset a whole timeout later. The timeout starts only when the coordinator learns of
// the transaction. After a network fault, the leader may back off for seconds before it resends the join.
func (r *tieringRun) hasOverdueTransaction(p *port.Partition) bool {
	state, ok := p.Transactions.(*intent.State)
	elapsed := r.clock.monotonic - r.protectedAt
	if !ok || r.protectedAt == 0 || elapsed <= transactionTimeout {
		return false
	}
	_, age := state.OpenIntents()
	return age > elapsed && p.StableOffset() < p.HighWatermark()
}

// readToEnd returns the position of a consumer that has read all it can of the partition.
func (p *tieredPartition) readToEnd() *reader {
	r := p.run
	k := r.newReader(p.history)
	k.next = max(0, k.history.end-1)
	r.until(r.clock.monotonic+100e6, func() bool { k.fetch(); return k.epoch >= 0 })
	return k
}

// destroy ends all nodes and clients. Requests that are on their way to the bucket still arrive.
func (r *tieringRun) destroy() {
	r.note("destroyed")
	r.abandonProcesses()
	r.faults.heal()
	r.timers.destroyed()
	r.nodes, r.peers, r.agenda.heap = nil, nil, nil
	r.writers, r.readers, r.streams, r.queues, r.changes = nil, nil, nil, nil, 0
	r.views, r.epoch, r.hadSingle, r.healed = map[uint64]string{}, 0, true, true
	r.network.cuts, r.network.slow = map[[2]*node]int{}, nil
	r.bucket.heal()
	for _, c := range r.bucket.pending {
		r.bucket.applyAfter(r.between(0, lateMax), c)
	}
}

// restore runs "pulsemq remote restore" on the disk of a new node.
func (r *tieringRun) restore() {
	n := r.addNode()
	config := r.plan.config(n.id)
	config.Broker.Shards = n.shards
	for _, p := range r.partitions {
		p.expectRestore()
	}
	plan, err := restore.NewPlan(context.Background(), restore.Options{Store: r.bucket, Cluster: r.clusterID,
		Config: &config})
	if err == nil {
		r.clusterID, err = plan.Execute(context.Background(), restore.Target{Files: n.files, Rand: r.source(),
			Now: time.Unix(0, n.Now())})
	}
	if err != nil {
		r.fail("the restore fails: %v", err)
	}
	r.count(eventRestore)
	n.files = n.files.Crash(r.random.Uint64(), mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop})
}

// expectRestore reduces what is known about the partition to its highest restore point, which must have
// all protected records.
func (p *tieredPartition) expectRestore() {
	r, end := p.run, int64(0)
	if point := r.bucket.contents.highestPoint(p.id); point != nil {
		end = int64(point.next)
	}
	if p.protected.deleted {
		return
	}
	if end < p.protected.end {
		p.fail("lost: its restore point ends at %d, and %d was committed before the loss bound", end, p.protected.end)
	}
	if end < p.end && p.tiered.untiered {
		r.count(eventUntieredRestored)
	} else if end < p.end {
		r.count(eventRestoreLoss)
	}
	maps.DeleteFunc(p.at, func(offset int64, b *sentBatch) bool {
		b.refused = b.refused || offset >= end // so it must never appear again
		return offset >= end
	})
	maps.DeleteFunc(p.skipped, func(offset int64, _ bool) bool { return offset >= end })
	p.end, p.trimAsked, p.trimDone = end, min(p.trimAsked, end), min(p.protected.trimmed, end)
	p.epoch, p.leader, p.manifest, p.start, p.localStart = 0, nil, nil, 0, 0
	p.forgetUnsureJobs()
}

// startRestored starts the restored node, and checks that each partition is as it was at its restore
// point.
func (r *tieringRun) startRestored() {
	n := r.nodes[0]
	r.world.cluster, r.size = nil, 1
	if r.clustered && r.chance(2) {
		r.world.cluster = r.cluster
	}
	r.bootstraps = true
	n.start()
	if r.chance(3) {
		r.until(r.clock.monotonic+r.between(0, 20e6), nil)
		n.powerCut()
	}
	r.admin = r.newClient("admin")
	r.await(clusterHealTime, r.allServe)
	r.bootstraps = false
	for _, t := range r.tieredTopics {
		if exists := r.partitionIDs(t.name) != nil; exists == t.logs[0].protected.deleted && r.failed == nil {
			r.fail("the restored cluster has %s: %v", t.name, exists)
		}
	}
	for _, p := range r.partitions {
		if r.failed == nil && !p.topic.deleted && !p.topic.letters {
			p.auditRestored()
		}
	}
	if b := r.table; b != nil && r.failed == nil {
		if end := b.audit(); end != b.log.end {
			b.log.fail("it is restored up to %d, and its restore point ends at %d", end, b.log.end)
		}
		b.writes = b.writes[:b.log.end]
	}
}

// auditRestored checks that the log has the records of its restore point, and no others.
func (p *tieredPartition) auditRestored() {
	want := p.end
	start, end, records := p.readLog()
	if p.auditLog(start, records); end != want {
		p.fail("it is restored up to %d, and its restore point ends at %d", end, want)
	}
}

// checkTruncation checks that a consumer that had read past the restore point is sent back.
func (r *tieringRun) checkTruncation(old *reader) {
	h := old.history
	if old.epoch < 0 || old.next <= h.end {
		return
	}
	r.count(eventTruncatedReader)
	r.admin.insist(&proto.FetchRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: -1, Offset: old.next,
		LastEpoch: old.epoch, MaxBytes: 1000}, func(m proto.Message, e *proto.Error) bool {
		if m == nil && (e == nil || passing(e)) {
			return false
		}
		truncated := e != nil && e.Truncation != nil && e.Truncation.EndOffset == h.end
		expired := e != nil && e.Offsets != nil && e.Offsets.Earliest == h.end // no epoch is left to compare
		if !truncated && !expired {
			h.fail("a consumer that had read up to %d is told %v, and the log is restored up to %d", old.next, e, h.end)
		}
		return true
	})
	r.await(clusterHealTime, r.changed)
}

// grow adds two nodes to a restored cluster, and gives every topic three replicas.
func (r *tieringRun) grow() {
	for _, t := range r.topics {
		t.factor = 1
	}
	if r.world.cluster == nil {
		return
	}
	r.count(eventRestoredCluster)
	r.chooseTieringFaults(restoredFaults)
	for range 2 {
		r.addNode().start()
	}
	r.await(clusterHealTime, r.allServe)
	for _, t := range r.topics {
		if _, internal := proto.ScheduledFor(t.name); !t.deleted && !internal {
			r.admin.insist(&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: t.name,
				Factor: core.FactorAuto}, func(m proto.Message, _ *proto.Error) bool { return m != nil })
		}
	}
}
