package pulsemq

import "time"

// pollRecordsFirst limits the records in a member's first Poll, when the processing time is still
// unknown.
const pollRecordsFirst = 100

// pollTimeMax is the longest processing time that polls grow to. It leaves room in a shutdown of 25 seconds.
const pollTimeMax = 10 * time.Second

// pollSize limits a member's polls, so that a slow application finishes each one before a rebalance or a shutdown
// stops waiting for it. "The size of a poll" in the client specification has the rules.
type pollSize struct {
	most     int  // record limit for the next poll
	explicit bool // the application has set ConsumerPollRecords, so only the poll interval counts

	// The previous poll's records and processing time.
	records int
	took    time.Duration
	// scales is set while larger polls take longer. Otherwise most of the time is a fixed cost per poll.
	scales bool
}

// measured updates the limit after the application has processed a poll's records.
func (s *pollSize) measured(records int, took time.Duration, c *groupConfig) {
	took = max(took, 1)
	fits := recordsIn(min(c.rebalance/2, pollTimeMax), records, took)
	grew := s.records > 0 && 4*records >= 5*s.records
	if grew {
		s.scales = float64(took)/float64(s.took)-1 > (float64(records)/float64(s.records)-1)/4
	}
	switch {
	case s.explicit:
		s.most = max(s.most, 4*records)
	case grew && s.scales && fits < records:
		s.most = max(s.records, fits)
	case s.scales:
		s.most = max(s.most, min(fits, 4*records))
	default:
		s.most = max(s.most, min(max(fits, 2*records), 4*records))
	}
	s.most = max(1, min(s.most, recordsIn(c.maxPoll/4, records, took)))
	s.records, s.took = records, took
}

// fitTurn updates the limit after a handler for single records. It aims at half a turn, so that records rarely
// have to be put back.
func (s *pollSize) fitTurn(records int, took time.Duration) {
	s.most = max(1, min(max(s.most, 4*records), recordsIn(turnTimeMax/2, records, took)))
}

// recordsIn returns how many records the application processes in d, if it took that long for these.
func recordsIn(d time.Duration, records int, took time.Duration) int {
	return int(min(float64(records)*float64(d)/float64(max(took, 1)), 1<<30))
}
