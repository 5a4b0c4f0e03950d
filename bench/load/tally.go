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
		sum.Last = max(sum.Last, t.Last)
		sum.Durability = min(sum.Durability, t.Durability)
		sum.Latency.Merge(t.Latency)
		for code, n := range maps.All(t.ByCode) {
			sum.ByCode[code] += n
		}
	}
	return sum
}
