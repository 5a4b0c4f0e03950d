package progress

// QueueCounts counts deliveries to queue groups and their outcomes since startup.
type QueueCounts struct {
	Delivered     uint64 `metric:"pulsemq_queue_delivered_total Jobs delivered to workers, including redeliveries." group:"pulsemq_group_queue_delivered_total Jobs delivered to a queue group's workers, including redeliveries."`
	Redelivered   uint64 `metric:"pulsemq_queue_redelivered_total Deliveries of jobs that had been delivered before." group:"pulsemq_group_queue_redelivered_total Deliveries to a queue group of jobs that had been delivered before."`
	Acked         uint64 `metric:"pulsemq_queue_acked_total Jobs acked by workers." group:"pulsemq_group_queue_acked_total Jobs acked by a queue group's workers."`
	Nacked        uint64 `metric:"pulsemq_queue_nacked_total Jobs nacked by workers."`
	Failed        uint64 `metric:"pulsemq_queue_failed_total Attempts that failed: nacks, rejections and expired leases." group:"pulsemq_group_queue_failed_total Attempts of a queue group that failed: nacks, rejections and expired leases."`
	TimedOut      uint64 `metric:"pulsemq_queue_timed_out_total Leases that expired before the worker acked or nacked the job."`
	DeadLettering uint64 `metric:"pulsemq_queue_dying_total Jobs that failed permanently and were queued for a dead-letter topic." group:"pulsemq_group_queue_dead_lettered_total Jobs of a queue group that failed permanently and were queued for a dead-letter topic."`
	Dead          uint64 `metric:"pulsemq_queue_dead_total Jobs that failed permanently in topics that have no dead-letter topic."`
	Expired       uint64 `metric:"pulsemq_queue_expired_total Jobs whose TTL expired before they were finished." group:"pulsemq_group_queue_expired_total Jobs whose TTL expired before a queue group finished them."`
	Trimmed       uint64 `metric:"pulsemq_queue_trimmed_total Unfinished jobs that were removed by retention, trimming or deletion." group:"pulsemq_group_queue_trimmed_total Jobs that retention or a trim deleted before a queue group finished them."`

	BreakerOpened uint64 `metric:"pulsemq_queue_breaker_opened_total Times that a queue group's circuit breaker opened."`
}

func (c *QueueCounts) Add(o *QueueCounts) {
	c.Delivered += o.Delivered
	c.Redelivered += o.Redelivered
	c.BreakerOpened += o.BreakerOpened
	c.Acked += o.Acked
	c.Nacked += o.Nacked
	c.Failed += o.Failed
	c.TimedOut += o.TimedOut
	c.DeadLettering += o.DeadLettering
	c.Dead += o.Dead
	c.Expired += o.Expired
	c.Trimmed += o.Trimmed
}

// QueueStats holds a queue group's metrics for the partitions of one shard.
type QueueStats struct {
	Group string
	QueueCounts
	Windows          int   // partitions in which the group has started
	LagWithoutJobs   int64 // the part of the lag that is not waiting for a worker
	IdleNanos        int64 // how long one partition has had no worker; not included in sums
	WindowsFull      int   `group:"pulsemq_group_queue_windows_full Partitions that deliver no new jobs to a queue group because it has too many jobs in flight (see queue.window.max) or waiting."`
	Records          int64 `group:"pulsemq_group_queue_window_records Jobs of a queue group that count toward queue.window.max, summed over partitions."`
	Ready            int64 `group:"pulsemq_group_queue_ready_records Jobs waiting for a worker, including those held back by a limit. With priorities, this is an upper bound."`
	Leased           int64 `group:"pulsemq_group_queue_leased_records Jobs in flight: delivered to a worker, but not yet acked or nacked."`
	Delayed          int64 `group:"pulsemq_group_queue_delayed_records Jobs waiting for a retry."`
	DeadLetteringNow int64 `group:"pulsemq_group_queue_dying_records Jobs that are being written to the dead-letter topic."`
	DeadNow          int64 `group:"pulsemq_group_queue_dead_records Jobs that failed permanently and are not in a dead-letter topic."`
	KeyWaiting       int64 `group:"pulsemq_group_queue_key_waiting_records Jobs waiting for earlier jobs with the same key, or for the key's rate limit."`
	Paused           int   `group:"pulsemq_group_queue_paused_partitions Partitions that deliver nothing because the queue group is paused."`
	BreakerOpen      int   `group:"pulsemq_group_queue_breaker_open_partitions Partitions that deliver nothing because the queue group's circuit breaker is open."`
	Limited          int   `group:"pulsemq_group_queue_limited_partitions Partitions that are held back by the queue group's in-flight limit or rate limit."`
	Retaining        int   `group:"pulsemq_group_queue_retaining_partitions Partitions that keep messages past retention.ms because a queue group has not finished them."`
	Abandoned        int   `group:"pulsemq_group_queue_abandoned_partitions Partitions that keep messages past retention.ms for a queue group that has no worker on them. Mirrors are not counted."`
	Oversized        int   `group:"pulsemq_group_queue_oversized_partitions Partitions in which a queue group's unfinished jobs keep more than twice retention.bytes of attempts and commits on disk."`
	AtRisk           int   `group:"pulsemq_group_queue_at_risk_partitions Partitions in which a queue group's unfinished jobs have reached 75% of a retention limit that will delete them."`
}

func (g *QueueStats) add(o *QueueStats) {
	g.QueueCounts.Add(&o.QueueCounts)
	g.Windows += o.Windows
	g.WindowsFull += o.WindowsFull
	g.LagWithoutJobs += o.LagWithoutJobs
	g.Records += o.Records
	g.Ready += o.Ready
	g.Leased += o.Leased
	g.Delayed += o.Delayed
	g.DeadLetteringNow += o.DeadLetteringNow
	g.DeadNow += o.DeadNow
	g.KeyWaiting += o.KeyWaiting
	g.Paused += o.Paused
	g.BreakerOpen += o.BreakerOpen
	g.Limited += o.Limited
	g.Retaining += o.Retaining
	g.Abandoned += o.Abandoned
	g.Oversized += o.Oversized
	g.AtRisk += o.AtRisk
}
