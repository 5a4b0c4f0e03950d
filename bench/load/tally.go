package load

import (
	"maps"
	"sync/atomic"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/proto"
)

// Tally holds one connection's statistics. Records and Errors may be read during the run, and the
// other fields only afterward.
type Tally struct {
	Records atomic.Int64 // acknowledged or read
	Errors  atomic.Int64 // rejected requests

	Requests int64 // that succeeded
	Bytes    int64 // of record batches
	Batches  int64 // read
	ByCode   map[proto.Code]int64
	Latency  *hdrhistogram.Histogram
	EndToEnd *hdrhistogram.Histogram // only in merged tallies of readers, if measured
	Last     int64                   // time of the last successful response, on the run's clock
	// requests that were due before the end and could not be sent
	Unsent     int64
	Durability proto.Durability // the lowest in any acknowledgment

	// WindowDelay and CPUDelay add up how late requests were sent, in nanoseconds, by cause.
	WindowDelay, CPUDelay float64
}

// NewTally returns an empty tally.
func NewTally() *Tally {
	return &Tally{ByCode: make(map[proto.Code]int64), Latency: NewLatency(),
		Durability: proto.DurabilitySync}
}

// Reject counts a rejected request.
func (t *Tally) Reject(code proto.Code) {
	t.Errors.Add(1)
	t.ByCode[code]++
}

// Delayed counts the time for which a request has been overdue. fullAt is when the sender last had no
// room for a request.
func (t *Tally) Delayed(due, now, fullAt int64) {
	if fullAt >= due {
		t.WindowDelay += float64(now - due)
	} else {
		t.CPUDelay += float64(now - due)
	}
}

// Merge combines the tallies of several connections.
func Merge(tallies []*Tally) *Tally {
	sum := NewTally()
	for _, t := range tallies {
		sum.Records.Add(t.Records.Load())
		sum.Errors.Add(t.Errors.Load())
		sum.Requests += t.Requests
		sum.Bytes += t.Bytes
		sum.Batches += t.Batches
		sum.Unsent += t.Unsent
		sum.WindowDelay += t.WindowDelay
		sum.CPUDelay += t.CPUDelay
		sum.Last = max(sum.Last, t.Last)
		sum.Durability = min(sum.Durability, t.Durability)
		sum.Latency.Merge(t.Latency)
		for code, n := range maps.All(t.ByCode) {
			sum.ByCode[code] += n
		}
	}
	return sum
}
