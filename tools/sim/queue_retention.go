package main

// kept checks that retention by age has deleted no job that is certainly unfinished: one without a
// limit on attempts, for which no ack or reject was sent. It must also have been redelivered,
// because a first delivery can race with a deletion from before its group started.
func (q *queues) kept(l *plog, logStart int64) {
	if q == nil || l.topic.queue == nil || l.topic.queue.limit != 0 || l.topic.wasWeak {
		return
	}
	for _, c := range q.all {
		s := c.byLog[l]
		if s == nil || s.eras > 0 {
			continue
		}
		lost := logStart
		for offset, p := range s.records {
			if offset >= l.trimmedTo && p.acks+p.rejects == 0 && len(p.deliveries) > 1 {
				lost = min(lost, offset)
			}
		}
		if lost < logStart {
			s.fail("the log starts at %d, and the job at %d is not finished", logStart, lost)
		}
	}
}
