package pulsemq

// lostLeases counts the started jobs that have lost their leases since the last warning. An outage can end thousands at once.
type lostLeases struct {
	count     int
	partition partKey // of the first job
	offset    int64
	cause     error
}

// noteLost queues the warning for a job's lost lease. The caller must hold the lock.
func (q *QueueConsumer) noteLost(m *QueueMessage) {
	if q.lost.count == 0 {
		q.lost = lostLeases{partition: partKey{m.Topic, m.Partition}, offset: m.Offset, cause: m.lost}
	}
	q.lost.count++
	wakeUp(q.reporter)
}

func (q *QueueConsumer) logLost(l lostLeases) {
	if l.count > 0 {
		q.client.config.warn("pulsemq: a running job has lost its lease, and may run again", "group", q.group,
			"topic", l.partition.topic, "partition", l.partition.number, "offset", l.offset, "jobs", l.count, "error", l.cause)
	}
}
