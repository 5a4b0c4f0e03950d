package group

// QueueCounts are what queue groups have been given, and what became of it, since the start.
type QueueCounts struct {
	Delivered   uint64 `metric:"pulsemq_queue_delivered_total Records leased to members of queue groups, each time." group:"pulsemq_group_queue_delivered_total Records leased to members of a queue group, each time, since the start or since it began."`
	Redelivered uint64 `metric:"pulsemq_queue_redelivered_total Records leased to members of queue groups that had been delivered before." group:"pulsemq_group_queue_redelivered_total Records leased to members of a queue group that had been delivered before."`
	Acked       uint64 `metric:"pulsemq_queue_acked_total Records that members have acknowledged." group:"pulsemq_group_queue_acked_total Records that members of a queue group have acknowledged."`
	Nacked      uint64 `metric:"pulsemq_queue_nacked_total Records that members gave back to be delivered again."`
	TimedOut    uint64 `metric:"pulsemq_queue_timed_out_total Leases that were over before their outcome."`
	Dying       uint64 `metric:"pulsemq_queue_dying_total Records that queue groups gave up, and that went on their way to a dead-letter topic."`
	Dead        uint64 `metric:"pulsemq_queue_dead_total Records that queue groups gave up in topics without a dead-letter topic."`
	Expired     uint64 `metric:"pulsemq_queue_expired_total Records that expired before queue groups had settled them." group:"pulsemq_group_queue_expired_total Records that expired before a queue group had settled them."`
	Trimmed     uint64 `metric:"pulsemq_queue_trimmed_total Records that retention, trim or deletion took from the log before they were settled."`

	BreakerOpened uint64 `metric:"pulsemq_queue_breaker_opened_total Times that the circuit breaker of a queue group has opened."`
}

func (c *QueueCounts) Add(o *QueueCounts) {
	c.Delivered += o.Delivered
	c.Redelivered += o.Redelivered
	c.BreakerOpened += o.BreakerOpened
	c.Acked += o.Acked
	c.Nacked += o.Nacked
	c.TimedOut += o.TimedOut
	c.Dying += o.Dying
	c.Dead += o.Dead
	c.Expired += o.Expired
	c.Trimmed += o.Trimmed
}

// GroupQueue is how a queue group stands in the partitions of a shard.
type GroupQueue struct {
	Group string
	QueueCounts
	Windows     int   // partitions that it has begun in
	WindowsFull int   `group:"pulsemq_group_queue_windows_full Partitions in which a queue group is given nothing new until the oldest is settled."`
	Records     int64 `group:"pulsemq_group_queue_window_records Records between the oldest that a queue group has not settled and the newest that it has leased, summed over partitions."`
	Leased      int64 `group:"pulsemq_group_queue_leased_records Records that members have and have not settled."`
	Delayed     int64 `group:"pulsemq_group_queue_delayed_records Records that wait for the delay after a failed delivery."`
	DyingNow    int64 `group:"pulsemq_group_queue_dying_records Records on their way to the dead-letter topic."`
	DeadNow     int64 `group:"pulsemq_group_queue_dead_records Records that the group has given up and that are in no dead-letter topic."`
	KeyWaiting  int64 `group:"pulsemq_group_queue_key_waiting_records Records that wait for earlier ones of their key, or for its rate."`
	Paused      int   `group:"pulsemq_group_queue_paused_partitions Partitions that deliver nothing to a queue group because it is paused."`
	BreakerOpen int   `group:"pulsemq_group_queue_breaker_open_partitions Partitions whose deliveries the circuit breaker of a queue group holds back."`
	Limited     int   `group:"pulsemq_group_queue_limited_partitions Partitions that wait for the in-flight or rate limit of a queue group."`
}

func (g *GroupQueue) add(o *GroupQueue) {
	g.QueueCounts.Add(&o.QueueCounts)
	g.Windows += o.Windows
	g.WindowsFull += o.WindowsFull
	g.Records += o.Records
	g.Leased += o.Leased
	g.Delayed += o.Delayed
	g.DyingNow += o.DyingNow
	g.DeadNow += o.DeadNow
	g.KeyWaiting += o.KeyWaiting
	g.Paused += o.Paused
	g.BreakerOpen += o.BreakerOpen
	g.Limited += o.Limited
}
