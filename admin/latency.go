package admin

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/netio"
)

// latencyWindow is how old what the quantiles speak of may get at least: with a
// scraper that comes often they cover the last one to two of these.
const latencyWindow = time.Minute

// quantiles that the page shows.
var quantiles = []struct {
	percentile float64
	label      string
}{{50, "0.5"}, {95, "0.95"}, {99, "0.99"}, {99.9, "0.999"}, {99.99, "0.9999"}}

// latencies turns histograms that count since the start into quantiles of the
// last time. Histograms come as whole pictures, so that the threads which fill
// them never have to reset anything.
type latencies struct {
	mu     sync.Mutex
	stages map[string]*latencyStage
}

// latencyStage keeps two earlier pictures; quantiles are of what came after the older.
type latencyStage struct {
	older, newer *hdrhistogram.Snapshot
	taken        time.Time // of newer
}

// write adds one stage's summary to a page, from pictures that are merged.
func (l *latencies) write(p *page, stage string, now time.Time,
	pictures ...*hdrhistogram.Histogram) {
	total := netio.NewLatency()
	for _, h := range pictures {
		if h != nil {
			total.Merge(h)
		}
	}
	picture := total.Export()
	recent := l.recent(stage, now, total, picture)
	f := p.family("pulsemq_latency_seconds", summary,
		"Time that requests spend in each stage. Quantiles cover the last one to two minutes; count and sum cover the time since startup.")
	at := label{"stage", stage}
	for _, q := range quantiles {
		seconds := math.NaN() // without a request there is none, and 0 would be a very good one
		if recent.TotalCount() > 0 {
			seconds = float64(recent.ValueAtQuantile(q.percentile)) / 1e9
		}
		f.add("", seconds, at, label{"quantile", q.label})
	}
	sum := total.Mean() * float64(total.TotalCount()) / 1e9
	f.add("_sum", sum, at)
	f.add("_count", float64(total.TotalCount()), at)
	writeBuckets(p, at, picture.Counts, sum)
}

// bucketBounds are in seconds.
var bucketBounds = []float64{0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1,
	0.2, 0.5, 1, 2, 5, 10, 30, math.Inf(1)}

// bucketEnds says for each bound how many of a histogram's counts begin at or below it. To ask the
// histogram for its bars each time would be most of a page's garbage.
var bucketEnds = sync.OnceValue(func() (ends []int) {
	for _, bound := range bucketBounds {
		h := netio.NewLatency()
		beyond := math.IsInf(bound, 1) || h.RecordValue(int64(bound*1e9)) != nil
		counts := h.Export().Counts
		if beyond {
			ends = append(ends, len(counts))
		} else {
			ends = append(ends, slices.Index(counts, 1)+1)
		}
	}
	return ends
})

// writeBuckets adds a stage's histogram, which unlike quantiles can be added up over brokers.
func writeBuckets(p *page, at label, counts []int64, sum float64) {
	f := p.family("pulsemq_stage_seconds", histogram, "Time that requests spend in each stage.")
	next, count := 0, int64(0)
	for i, bound := range bucketBounds {
		for end := bucketEnds()[i]; next < end; next++ {
			count += counts[next]
		}
		f.add("_bucket", float64(count), at, label{"le", strconv.FormatFloat(bound, 'f', -1, 64)})
	}
	f.add("_sum", sum, at)
	f.add("_count", float64(count), at)
}

// recent is what total counts beyond the older picture.
func (l *latencies) recent(stage string, now time.Time, total *hdrhistogram.Histogram,
	picture *hdrhistogram.Snapshot) *hdrhistogram.Histogram {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stages == nil {
		l.stages = make(map[string]*latencyStage)
	}
	s := l.stages[stage]
	if s == nil {
		s = &latencyStage{taken: now}
		l.stages[stage] = s
	}
	if now.Sub(s.taken) >= latencyWindow {
		s.older, s.newer, s.taken = s.newer, picture, now
	}
	if s.older == nil {
		return total
	}
	difference := *picture
	difference.Counts = make([]int64, len(picture.Counts))
	for i, n := range picture.Counts {
		difference.Counts[i] = max(0, n-s.older.Counts[i])
	}
	return hdrhistogram.Import(&difference)
}
