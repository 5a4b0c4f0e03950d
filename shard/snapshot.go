package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// PartitionSnapshot is a partition's statistics at one moment.
type PartitionSnapshot struct {
	port.PartitionStats
	Topic          string
	Number         core.PartitionNumber
	LogStartOffset core.Offset `partition:"pulsemq_partition_log_start_offset Oldest offset that the partition still retains."`
	HighWatermark  core.Offset `partition:"pulsemq_partition_high_watermark Offset after the last stored and replicated message, including those that open transactions block."`
	Blocked        core.Offset `partition:"pulsemq_partition_blocked_records Records from the stable offset to the high watermark, which consumers cannot read until a transaction ends. 0 on followers." topic:"pulsemq_topic_blocked_records Records that consumers cannot read until a transaction ends, in the partitions that this node leads."`
	LogEndOffset   core.Offset
	SizeBytes      int64 `partition:"pulsemq_partition_size_bytes Size on disk, by partition." topic:"pulsemq_topic_size_bytes Size on disk, by topic."`
	UnsyncedBytes  int64 `topic:"pulsemq_topic_at_risk_bytes Bytes accepted but not yet durable, by topic."`
	Producers      int   `topic:"pulsemq_topic_producers Idempotent producers tracked, summed over partitions."`
	IDs            int   `topic:"pulsemq_topic_message_ids Message IDs tracked for deduplication, summed over partitions."`
	CorruptRanges  int   `topic:"pulsemq_topic_damages Corrupt offset ranges, by topic."`
	Unavailable    bool  `topic:"pulsemq_topic_partitions_unavailable Partitions that are unavailable, by topic."`
	MirrorProblem  bool  `topic:"pulsemq_topic_mirror_problem_partitions Partitions of a topic whose mirror is stale, or has recorded a problem or a divergence."`
	AwaitsWorkers  bool  `topic:"pulsemq_topic_partitions_without_queue_group Partitions of a queue that have messages but no queue group, so that retention deletes none."`
	Follower       bool  `topic:"pulsemq_topic_followers Partitions for which this node holds a replica but is not the serving leader."`
	NoFailover     bool  `topic:"pulsemq_topic_partitions_without_failover Partitions led by this node whose replication factor is below 3, although the cluster has three or more nodes. 0 if replication.factor is set to 1 or 2."`
}

// SnapshotPlacement says whether the snapshots of different shards can be summed.
type SnapshotPlacement = port.Placement

// Snapshot is an immutable copy of a shard's statistics for other threads.
type Snapshot struct {
	port.Stats
	Counts
	Replication
	progress.CommitCounts
	group.Counters
	queue.DeadLetters
	schedule.Totals
	Scheduled  []schedule.Stats     // of the schedule topics that it leads
	Queue      progress.QueueCounts // of all queue groups
	Shard      core.ShardID
	TakenAt    int64 // monotonic, when the snapshot was begun
	Store      segment.Stats
	Partitions []PartitionSnapshot // in the order of ids

	// The groups' statistics may be older than the rest, so they have their own placement.
	Placement, GroupPlacement SnapshotPlacement

	// Load is the share of the recent seconds in which the shard was working, from 0 to 1. It includes turns that
	// other threads ran, and excludes spinning.
	Load    float64
	Busiest []PartitionLoad // at most five, busiest first

	Groups             int             `metric:"pulsemq_groups Consumer groups that the shard coordinates."`
	GroupMembers       int             `metric:"pulsemq_group_members Consumers in the groups that the shard coordinates."`
	GroupsRebalancing  int             `metric:"pulsemq_groups_moving Consumer groups that are rebalancing."`
	GroupTopicsLeftOut int             `metric:"pulsemq_group_topics_left_out Topics or new partitions that could not be added to a group because the group reached its size limit."`
	Members            []group.Members // of the first groups by name
	// The lag of groups that have committed here. Only the first groups in name order are listed.
	Lags        []progress.Lag
	LagOthers   progress.Lag          // the sum of the remaining groups
	Queues      []progress.QueueStats // the queue groups among those in Lags
	QueueOthers progress.QueueStats   // the sum of the remaining queue groups

	PartStats
	StateMemory

	Readers   map[progress.Reader]int64 // lag in records, by reader and topic
	Stalls    map[progress.Reader]progress.Stall
	BusyNanos int64 `metric:"pulsemq_shard_busy_seconds_total Time that the shard's thread spent working, excluding spinning."`

	MemoryPending   int64 `metric:"pulsemq_shard_pending_bytes Memory held by batches that are waiting to be acknowledged."`
	MemoryResponses int64 `metric:"pulsemq_shard_parcel_bytes Memory held by responses that have not been sent yet."`
	MemoryLimit     int64 `metric:"pulsemq_shard_memory_limit_bytes The shard's memory limit for batches and responses combined."`
	UnsyncedNanos   int64 `metric:"pulsemq_at_risk_seconds Age of the oldest data that a power loss would lose right now."`
	ScrubAgeNanos   int64 `metric:"pulsemq_scrub_age_seconds All data older than this has been verified by the scrubber. 0 until the first pass finishes."`
	Waiters         int   `metric:"pulsemq_waiters Requests waiting for data, for durability or for a timer."`
}

// SnapshotBuilder takes a Snapshot over several turns, because a shard may have many partitions.
type SnapshotBuilder struct {
	machine      *Machine
	snapshot     *Snapshot
	next         core.PartitionID
	nodes        int // in the cluster
	coordinators []*partition
	walked       bool // all replicas have been added
}

// Snapshot takes a snapshot in a single step.
func (m *Machine) Snapshot() *Snapshot { return m.BeginSnapshot().Continue(port.TimeSlice{}) }

// BeginSnapshot copies the shard-wide counters. It allocates, so the loop calls it only on request,
// normally at most once a second.
func (m *Machine) BeginSnapshot() *SnapshotBuilder {
	s := &Snapshot{
		Stats: m.Stats.Copy(), Counts: m.counts, Counters: m.groups.Counts,
		CommitCounts: m.progress.Counts,
		DeadLetters:  m.queues.DeadLetters, Queue: m.queues.Counts, Shard: m.Options.Shard,
		Totals:  m.schedules.Counts,
		TakenAt: m.Now, Placement: m.Placement(),
		Load: m.meter.load, BusyNanos: m.BusyNanos,
		Store:         m.Store.Stats(),
		MemoryPending: m.Memory.Pending, MemoryResponses: m.Memory.Responses,
		MemoryLimit: m.Options.MemoryBytes,
		Waiters:     m.Wheel.Armed,
	}
	if began := s.Store.ScrubStart; began != 0 {
		s.ScrubAgeNanos = max(m.Wall-began, 0)
	}
	if since := s.Store.RiskSince; since != 0 {
		s.UnsyncedNanos = m.Now - since
	}
	for _, h := range s.histograms() {
		*h = h.clone()
	}
	s.PartStats, s.StateMemory = m.partStats(), m.stateMemory()
	s.Partitions = make([]PartitionSnapshot, 0, len(m.replicas.byID))
	b := &SnapshotBuilder{machine: m, snapshot: s}
	if m.clustered() {
		b.beginReplication()
	}
	if m.Store.DiskState() == segment.DiskStalled {
		s.StalledShards = 1
	}
	return b
}

// Continue adds partitions until the slice is over. It returns nil until the snapshot is complete.
func (b *SnapshotBuilder) Continue(slice port.TimeSlice) *Snapshot {
	m, s := b.machine, b.snapshot
	if !b.walked {
		b.walked = m.replicas.walk(&b.next, slice, func(r *localReplica) bool {
			b.addReplica(r)
			s.addLoad(r)
			return true
		})
		if !b.walked {
			return nil
		}
		m.progress.BeginLags()
	}
	if m.progress.ContinueLags(slice) {
		return nil
	}
	var coordinators []*group.Coordinator
	for _, p := range b.coordinators {
		if c := p.coordinator(); !p.Retired {
			coordinators = append(coordinators, c)
			s.Groups += len(c.ByName)
			s.GroupMembers += c.Tally.Members
			s.GroupsRebalancing += c.Tally.Rebalancing
			s.GroupTopicsLeftOut += c.Tally.LeftOut
		}
	}
	s.Placement, s.GroupPlacement = m.PlacementSince(s.Placement), m.progress.Lag.DonePlacement
	s.Members = group.GroupMembers(coordinators)
	s.Lags, s.LagOthers = m.progress.Lag.Done, m.progress.Lag.DoneOthers
	s.Readers, s.Stalls = m.progress.Lag.DoneReaders, m.progress.Lag.DoneStalls
	s.Queues, s.QueueOthers = m.progress.Lag.DoneQueues, m.progress.Lag.DoneQueueOthers
	return s
}

// addServing adds the metrics that only a partition's leader has.
func (b *SnapshotBuilder) addServing(p *partition) {
	s := b.snapshot
	if p.acker.ackTimeout.timer.Armed {
		s.Waiters += p.acker.acks.count - 1 // all acks of a partition have one timer
	}
	if scheduler := existing[*schedule.Scheduler](&p.partitionState); scheduler != nil {
		s.Scheduled = append(s.Scheduled, scheduler.Stats())
	}
	if p.coordinator() != nil {
		b.coordinators = append(b.coordinators, p)
	}
	s.PartStats.add(p)
}

func (p *partitionState) stats(wallMillis int64) PartitionSnapshot {
	s := PartitionSnapshot{PartitionStats: p.Stats, Topic: p.Topic.Name, Number: p.Number,
		Producers: p.producers.Len(), IDs: p.ids.Len(), MirrorProblem: p.Topic.Config.MirrorNeedsAttention(wallMillis)}
	if p.Log == nil {
		s.Unavailable = true
		return s
	}
	s.LogStartOffset, s.HighWatermark, s.LogEndOffset = p.Replica.LogStartOffset(),
		p.HighWatermark(), p.Replica.LogEndOffset()
	s.SizeBytes, s.UnsyncedBytes, s.CorruptRanges = p.Log.SizeBytes(), p.Log.UnsyncedBytes(),
		len(p.Log.ListedCorruption())
	s.AwaitsWorkers = p.awaitsQueueGroup() && p.Topic.Config.KeepsUnfinished() && s.HighWatermark > s.LogStartOffset
	return s
}
