package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// PartitionSnapshot is one partition at a moment.
type PartitionSnapshot struct {
	port.PartitionStats
	Topic          string
	Number         core.PartitionNumber
	LogStartOffset core.Offset `partition:"pulsemq_partition_log_start_offset First offset still kept."`
	HighWatermark  core.Offset `partition:"pulsemq_partition_high_watermark One more than the last offset that consumers see."`
	LogEndOffset   core.Offset
	SizeBytes      int64 `partition:"pulsemq_partition_size_bytes Bytes on disk by partition." topic:"pulsemq_topic_size_bytes Bytes on disk by topic."`
	RiskBytes      int64 `topic:"pulsemq_topic_at_risk_bytes Bytes accepted and not durable by topic."`
	RiskNanos      int64 // since when
	Producers      int   `topic:"pulsemq_topic_producers Idempotent producers remembered, summed over partitions."`
	IDs            int   `topic:"pulsemq_topic_message_ids Ids of messages remembered, summed over partitions."`
	Damages        int   `topic:"pulsemq_topic_damages Damaged ranges by topic."`
	Unavailable    bool  `topic:"pulsemq_topic_partitions_unavailable Partitions that cannot serve."`
	Follower       bool  `topic:"pulsemq_topic_followers Partitions of which this node keeps a replica that it does not serve."`
}

// Snapshot is a picture of a shard for other threads. It is never changed.
type Snapshot struct {
	port.Stats
	Counts
	Replication
	group.Counters
	queue.DeadLetters
	schedule.Totals
	Scheduled  []schedule.Stats  // of the schedule topics that it leads
	Queue      group.QueueCounts // of all queue groups
	Shard      core.ShardID
	Taken      int64 // monotonic clock at that moment
	Store      segment.Stats
	Partitions []PartitionSnapshot // in the order of ids

	Groups             int             `metric:"pulsemq_groups Consumer groups that the shard coordinates."`
	GroupMembers       int             `metric:"pulsemq_group_members Members of the consumer groups that the shard coordinates."`
	GroupsMoving       int             `metric:"pulsemq_groups_moving Consumer groups with partitions on their way from one member to another."`
	GroupTopicsLeftOut int             `metric:"pulsemq_group_topics_left_out Topics, or new partitions of topics, that groups want and have no room for."`
	Members            []group.Members // of the first groups by name
	// the first by name of those that have committed here
	Lags        []group.Lag
	LagOthers   group.Lag          // of those behind them, together
	Queues      []group.GroupQueue // the queue groups among those in Lags
	QueueOthers group.GroupQueue   // and those among the others, together

	Readers   map[group.Reader]int64 // who reads which topic, and how many records behind
	BusyNanos int64                  `metric:"pulsemq_shard_busy_seconds_total Time in which the shard's thread worked, without spinning."`

	MemoryPending int64 `metric:"pulsemq_shard_pending_bytes Batches that wait for their acknowledgement."`
	MemoryAnswers int64 `metric:"pulsemq_shard_parcel_bytes Answers that have not left for their sockets."`
	MemoryLimit   int64 `metric:"pulsemq_shard_memory_limit_bytes What batches and answers of the shard may hold together."`
	RiskNanos     int64 `metric:"pulsemq_at_risk_seconds Age of the oldest bytes that a power cut now would lose."`
	ScrubAgeNanos int64 `metric:"pulsemq_scrub_age_seconds All that was stored so long ago has been read again since; 0 before the first pass has ended."`
	Connections   int   // with something waiting here
	Waiters       int   `metric:"pulsemq_waiters Requests that wait for data, durability or their time."`
}

// Snapshot copies the counters. It allocates: the loop calls it when somebody
// asked for it, at most once a second.
func (m *Machine) Snapshot() *Snapshot {
	s := &Snapshot{
		Stats: m.Stats.Copy(), Counts: m.counts, Counters: m.groups.Counts,
		DeadLetters: m.queues.DeadLetters, Queue: m.queues.Counts, Shard: m.Options.Shard,
		Totals:        m.schedules.Counts,
		Taken:         m.Now,
		Store:         m.Store.Stats(),
		MemoryPending: m.Memory.Pending, MemoryAnswers: m.Memory.Answers,
		MemoryLimit: m.Options.MemoryBytes,
		Connections: m.Held(), Waiters: m.Wheel.Armed,
	}
	if began := s.Store.ScrubBegan; began != 0 {
		s.ScrubAgeNanos = max(m.Wall-began, 0)
	}
	if since := s.Store.RiskSince; since != 0 {
		s.RiskNanos = m.Now - since
	}
	s.Ring, s.Write, s.Sync, s.Total = s.Ring.copied(), s.Write.copied(), s.Sync.copied(),
		s.Total.copied()
	var coordinators []*group.Coordinator
	if m.replicas != nil {
		m.replicas.snapshot(s)
	} else {
		s.Partitions = make([]PartitionSnapshot, 0, len(m.partitions))
	}
	for _, p := range sortedByID(m.partitions) {
		if m.replicas == nil {
			s.Partitions = append(s.Partitions, p.snapshot(m.Now))
		}
		if p.ackTimeout.timer.Armed {
			s.Waiters += p.acks.count - 1 // all acks of a partition have one timer
		}
		if p.scheduler != nil {
			s.Scheduled = append(s.Scheduled, p.scheduler.Stats())
		}
		if c := p.coordinator; c != nil {
			coordinators = append(coordinators, c)
			s.Groups += len(c.ByName)
			s.GroupMembers += c.Tally.Members
			s.GroupsMoving += c.Tally.Moving
			s.GroupTopicsLeftOut += c.Tally.LeftOut
		}
	}
	s.Members = group.GroupMembers(coordinators)
	s.Lags, s.LagOthers = m.groups.Lags()
	s.Readers = m.groups.Lag.DoneReaders
	s.Queues, s.QueueOthers = m.groups.Lag.DoneQueues, m.groups.Lag.DoneQueueOthers
	return s
}

func (p *partition) snapshot(now int64) PartitionSnapshot {
	s := PartitionSnapshot{PartitionStats: p.Stats, Topic: p.Topic.Name, Number: p.Number,
		Producers: len(p.producers.byID), IDs: p.ids.table.Len()}
	if p.Log == nil {
		s.Unavailable = true
		return s
	}
	s.LogStartOffset, s.HighWatermark, s.LogEndOffset = p.Replica.LogStartOffset(),
		p.HighWatermark(), p.Replica.LogEndOffset()
	s.SizeBytes, s.RiskBytes, s.Damages = p.Log.SizeBytes(), p.Log.RiskBytes(), len(p.Log.Damaged())
	if since := p.Log.RiskSince(); since != 0 {
		s.RiskNanos = now - since
	}
	return s
}
