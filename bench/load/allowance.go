package load

import "time"

// Allowance paces a rate-limited reader. The size of a response is unknown until it arrives, so the
// next request is due when the records read so far, plus an estimate for the requests in flight,
// should have been read.
type Allowance struct {
	start int64   // on the run's clock
	rate  float64 // records per second; 0 is unlimited
}

// NewAllowance returns an allowance that starts now.
func NewAllowance(now int64, rate float64) Allowance { return Allowance{start: now, rate: rate} }

// Due returns when the next request is due, given the number in flight. Without a rate limit, that
// is now.
func (a *Allowance) Due(now int64, t *Tally, inFlight int) int64 {
	if a.rate == 0 {
		return now
	}
	records := float64(t.Records.Load())
	if t.Requests > 0 {
		records += records / float64(t.Requests) * float64(inFlight)
	}
	return a.start + int64(records/a.rate*float64(time.Second))
}
