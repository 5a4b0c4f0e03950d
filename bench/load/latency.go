package load

import (
	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// latencyMax is ten minutes in microseconds. Longer latencies are recorded as this value.
	latencyMax = 600_000_000

	// latencyDigits gives a precision of 0.1%.
	latencyDigits = 3
)

// NewLatency makes a histogram of microseconds.
func NewLatency() *hdrhistogram.Histogram { return hdrhistogram.New(1, latencyMax, latencyDigits) }

// Record adds a time in nanoseconds.
func Record(h *hdrhistogram.Histogram, nanoseconds int64) {
	// RecordValue cannot fail, because the value is clamped to the histogram's range.
	_ = h.RecordValue(min(max(nanoseconds/1000, 1), latencyMax))
}
