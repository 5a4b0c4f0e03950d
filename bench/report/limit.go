package report

import (
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Values of Limit.By.
const (
	LimitedByWindow = "window"
	LimitedByCPU    = "cpu"
)

// limitedAbove is the mean delay, in nanoseconds, that a timer alone can't explain.
const limitedAbove = 1e6

// Limit says that pulsebench could not send its requests on schedule, so their latency is mostly not
// the broker's response time.
type Limit struct {
	By    string  `json:"by"`
	Share float64 `json:"share_of_latency"` // that passed before the requests were sent
}

// LimitOf compares the total time that requests were overdue, in nanoseconds, with their latencies.
// It returns nil unless they spent most of their time waiting to be sent.
func LimitOf(latency *hdrhistogram.Histogram, window, cpu float64) *Limit {
	requests := float64(latency.TotalCount())
	delay, total := window+cpu, 1000*latency.Mean()*requests
	if delay <= limitedAbove*requests || delay <= total/2 || requests == 0 {
		return nil
	}
	limit := &Limit{By: LimitedByWindow, Share: min(delay/total, 1)}
	if cpu > window {
		limit.By = LimitedByCPU
	}
	return limit
}

func (l *Limit) cause() string {
	if l.By == LimitedByCPU {
		return "pulsebench's CPU"
	}
	return "the window"
}

func (l *Limit) String() string {
	advice := "the window of requests in flight was full: raise --in-flight, or lower --rate if the broker is saturated"
	if l.By == LimitedByCPU {
		advice = "pulsebench had too little CPU time: run it on other cores, or raise --batch-records"
	}
	return fmt.Sprintf("%.0f%% of the latency passed before the requests were sent, because %s", 100*l.Share, advice)
}
