package shard

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
)

// Replication is the status of a shard's replicas. Followers are counted by their leaders, so a sum
// over all nodes counts each one once.
type Replication struct {
	Replicas        int   `metric:"pulsemq_replicas Partition replicas on this node. Applies to clusters only."`
	Leaders         int   `metric:"pulsemq_leaders Partitions that this node leads and serves. Applies to clusters only."`
	Leaderless      int   `metric:"pulsemq_leaderless_partitions Partitions that this node is assigned to lead but cannot serve."`
	UnderReplicated int   `metric:"pulsemq_under_replicated_partitions Partitions led by this node that have a voting replica out of sync, or lack a replica whose copy has not started."`
	Suspects        int   `metric:"pulsemq_suspect_replicas Replicas that may have lost acknowledged data and have not caught up yet."`
	SetAside        int   `metric:"pulsemq_set_aside_replicas Replicas that stopped replicating because the leader's log contradicts messages that they had committed."`
	ClockSkewNanos  int64 `metric:"pulsemq_clock_skew_seconds How far this node's clock is from the other nodes' clocks; 0 while it is within cluster.clock-skew-max."`
	StalledShards   int   `metric:"pulsemq_disk_stalled_shards Shards of this node whose disk operations have made no progress for several seconds."`
	LagRecords      int64 `metric:"pulsemq_replication_lag_records Committed messages that this node's followers have not yet received, summed over followers."`
	LagBytes        int64 `metric:"pulsemq_replication_lag_bytes Committed bytes that this node's followers have not yet received, estimated from the average message size."`
	LagNanos        int64 `metric:"pulsemq_replication_lag_seconds Time by which this node's slowest follower lags."`
	Slowness
	Detection
}

// addReplica adds any replica, even a follower, since each uses disk space and may be corrupt.
func (b *SnapshotBuilder) addReplica(r *localReplica) {
	m, state := b.machine, r.applied
	if r.serving != nil {
		state = &r.serving.partitionState
		b.addServing(r.serving)
	}
	p := state.stats(m.WallMillis())
	if r.serving != nil && state.Log != nil {
		_, p.Blocked = state.Watermarks()
	}
	if m.clustered() {
		b.addReplication(r, &p)
	}
	b.snapshot.Partitions = append(b.snapshot.Partitions, p)
}

// beginReplication adds the shard-wide metrics that only a cluster has.
func (b *SnapshotBuilder) beginReplication() {
	m, to := b.machine, b.snapshot
	to.ClockSkewNanos = m.Ports.ClusterClock.Skew()
	if m.metadata != nil {
		status := m.metadata.Status()
		to.Slowness = slownessOf(status.Slow, status.RoundTrip)
		failures := &m.Ports.Members.Failures
		to.Detection = Detection{TimeoutNanos: failures.Timeout.Load(), Unsteady: failures.Unsteady.Load(),
			UnsteadyNode: failures.UnsteadyNode.Load(), FalseAlarms: failures.FalseAlarms.Load()}
		if cut := failures.CutLinks(); len(cut) > 0 {
			to.CutLinks, to.CutLinkNode = len(cut), int(cut[0])
		}
	}
	b.nodes = len(m.Ports.Members.Load().Brokers())
}

// addReplication adds a replica's metrics that only a cluster has.
func (b *SnapshotBuilder) addReplication(r *localReplica, p *PartitionSnapshot) {
	to := &b.snapshot.Replication
	to.Replicas++
	if r.log != nil && r.log.State().Suspect {
		to.Suspects++
	}
	if r.log != nil && r.log.SetAside() {
		to.SetAside++
	}
	if p.Follower = r.serving == nil; !p.Follower {
		// An operator who lowers the default replication factor has chosen to do without failover.
		byDefault := b.machine.Options.Rules.ReplicasDefault
		expectsFailover := b.nodes >= core.FactorAuto && (byDefault == 0 || byDefault >= core.FactorAuto)
		p.NoFailover = expectsFailover && r.serving.Topic.Factor(b.nodes) < core.FactorAuto &&
			!core.TopicReserved(p.Topic)
		// A replica learns of a new replication factor only with its next assignment.
		topic := cmp.Or(b.machine.Ports.Members.Load().TopicByID(r.serving.Topic.ID), r.serving.Topic)
		to.addLeader(r.serving, min(topic.Factor(b.nodes), b.nodes, core.ReplicasMax))
	} else if r.isAssignedLeader() {
		to.Leaderless++
	}
}

func (r *Replication) addLeader(p *partition, factor int) {
	r.Leaders++
	a := &p.local.assignment
	under := max(a.Voters.Count(), a.Target.Count()) < factor
	if !under && p.local.log.Idle() {
		return
	}
	for _, f := range p.Replica.Followers() {
		under = under || f.Voter && !f.InSync
		r.LagRecords += f.LagRecords
		r.LagBytes += f.LagBytes
		r.LagNanos = max(r.LagNanos, f.LagNanos)
	}
	if under {
		r.UnderReplicated++
	}
}
