package coordinator

import "time"

// Counters counts what a shard's coordinators have done since startup. Each transaction counts in
// one of the four outcomes, once its decision is committed.
type Counters struct {
	Committed uint64 `metric:"pulsemq_transactions_total{outcome=committed} Transactions that have ended, by outcome: committed, aborted, timed_out or fenced."`
	// Aborted counts aborts by the client or an operator, or because an SDK's connection closed.
	Aborted  uint64 `metric:"pulsemq_transactions_total{outcome=aborted} Transactions that have ended, by outcome: committed, aborted, timed_out or fenced."`
	TimedOut uint64 `metric:"pulsemq_transactions_total{outcome=timed_out} Transactions that have ended, by outcome: committed, aborted, timed_out or fenced."`
	// Fenced counts aborts because the transactional ID was initialized again.
	Fenced uint64 `metric:"pulsemq_transactions_total{outcome=fenced} Transactions that have ended, by outcome: committed, aborted, timed_out or fenced."`

	CommitNanos   int64  `metric:"pulsemq_transaction_commit_seconds_total Time from the arrival of commit requests to their responses. Divide by the committed transactions for the mean latency."`
	RejectedJoins uint64 `metric:"pulsemq_transaction_joins_rejected_total Times that a coordinator refused to add a partition's writes to a transaction, for example because the producer was fenced."`
	Challenges    uint64 `metric:"pulsemq_transaction_challenges_total Requests that a coordinator made the client repeat, to rule out a delayed request from an old connection."`
}

func (c *Counters) count(how ending) {
	switch how {
	case committed:
		c.Committed++
	case abortedByTimeout:
		c.TimedOut++
	case abortedByInit:
		c.Fenced++
	default:
		c.Aborted++
	}
}

// Stats describes a shard's coordinators at one moment.
type Stats struct {
	Counters
	IDs               int   `metric:"pulsemq_transaction_ids Transactional IDs that the shard coordinates."`
	StateBytes        int   `metric:"pulsemq_transaction_state_bytes Size of the state of the shard's transaction coordinators."`
	Open              int   `metric:"pulsemq_transactions_open Open transactions that the shard coordinates."`
	OldestOpenNanos   int64 `metric:"pulsemq_transaction_oldest_seconds Age of the oldest open transaction that the shard coordinates."`
	UnfinishedMarkers int   `metric:"pulsemq_transaction_markers_pending Commit and abort markers that partitions have yet to store."`
	// OverdueNanos is the longest time by which an open or unfinished transaction has outlived its
	// timeout.
	OverdueNanos int64
}

// Stats returns the current statistics. It visits only IDs with open or unfinished transactions.
func (m *Shard) Stats() Stats {
	s := Stats{Counters: m.counters}
	for _, c := range m.serving {
		s.IDs += len(c.sorted)
		s.StateBytes += c.bytes
		for e := c.byUse[inUse].Front(); e != nil; e = e.Next() {
			for t := range e.Value.(*identity).transactions {
				s.UnfinishedMarkers += len(t.markers)
				s.OverdueNanos = max(s.OverdueNanos, m.Now-t.deadline)
				if t.ending == notEnded {
					s.Open++
					s.OldestOpenNanos = max(s.OldestOpenNanos, m.Age(t.startedAt))
				}
			}
		}
	}
	return s
}

// A shard logs up to abortLinesMax timeouts and operators' aborts in each abortLogInterval.
const (
	abortLinesMax    = 10
	abortLogInterval = int64(time.Minute)
)

type abortLog struct {
	until   int64 // monotonic end of the current interval
	lines   int   // in the current interval
	skipped int   // aborts since the last line
}

// logAbort logs an abort that the client did not cause. Aborts after lost history are all logged,
// because an operator may have to check each one.
func (m *Shard) logAbort(t *transaction) {
	log, limit := m.Ports.Log, &m.abortLog
	details := []any{"transactional_id", t.id.name, "client", t.id.client, "producer_id", int64(t.producer.ID),
		"producer_epoch", t.producer.Epoch}
	if t.ending == abortedByLostHistory {
		m.ReportTransactionLoss()
		log.Warn("aborted a transaction because its coordinator's log lost history; it may be partly committed", details...)
		return
	}
	if m.Now >= limit.until {
		limit.until, limit.lines = m.Now+abortLogInterval, 0
	}
	if limit.lines == abortLinesMax {
		limit.skipped++
		return
	}
	if limit.skipped > 0 {
		details = append(details, "earlier_aborts_not_logged", limit.skipped)
	}
	limit.lines, limit.skipped = limit.lines+1, 0
	if t.ending == abortedByTimeout {
		log.Warn("aborted a transaction that timed out", append(details, "timeout", t.id.timeout.String())...)
	} else {
		log.Info("an operator aborted a transaction", details...)
	}
}
