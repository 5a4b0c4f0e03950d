package admin

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/shard"
)

// latencyWindow is the minimum period that quantiles cover. With frequent scrapes, they cover the
// last one to two windows.
const latencyWindow = time.Minute

// quantiles lists the quantiles on the metrics page.
var quantiles = []struct {
	percentile float64
	label      string
}{{50, "0.5"}, {95, "0.95"}, {99, "0.99"}, {99.9, "0.999"}, {99.99, "0.9999"}}

// latencies computes recent quantiles from cumulative histograms. It works on whole snapshots, so
// the threads that record latencies never have to reset anything.
type latencies struct {
	mu     sync.Mutex
	stages map[string]*latencyStage
}

// latencyStage keeps two earlier snapshots. Quantiles cover the time since the older snapshot.
type latencyStage struct {
	older, newer *hdrhistogram.Snapshot
	taken        time.Time // when newer was taken
}

// write merges histogram snapshots and adds one stage's summary to a page.
func (l *latencies) write(p *page, stage string, now time.Time,
	pictures ...*hdrhistogram.Histogram) {
	total := merge(pictures)
	picture := total.Export()
	recent := l.recent(stage, now, total, picture)
	f := p.family("pulsemq_latency_seconds", summary,
		"Time that requests spend in each stage. Quantiles cover the last one to two minutes; count and sum cover the time since startup.")
	at := label{"stage", stage}
	for _, q := range quantiles {
		seconds := math.NaN() // undefined without requests; 0 would look very fast
		if recent.TotalCount() > 0 {
			seconds = float64(recent.ValueAtQuantile(q.percentile)) / 1e9
		}
		f.add("", seconds, at, label{"quantile", q.label})
	}
	sum := sumSeconds(total)
	f.add("_sum", sum, at)
	f.add("_count", float64(total.TotalCount()), at)
	writeBuckets(p.family("pulsemq_stage_seconds", histogram, "Time that requests spend in each stage."),
		picture.Counts, sum, at)
}

// merge adds up histograms, of which some may be nil.
func merge(parts []*hdrhistogram.Histogram) *hdrhistogram.Histogram {
	total := netio.NewLatency()
	for _, h := range parts {
		if h != nil {
			total.Merge(h)
		}
	}
	return total
}

func sumSeconds(h *hdrhistogram.Histogram) float64 { return h.Mean() * float64(h.TotalCount()) / 1e9 }

// causeHistograms collects the shards' histograms of the usual causes of slow requests.
type causeHistograms struct{ journal, segment, gaps []*hdrhistogram.Histogram }

func (h *causeHistograms) add(c *shard.Counts) {
	h.journal = append(h.journal, c.JournalFsync.Histogram)
	h.segment = append(h.segment, c.SegmentFsync.Histogram)
	h.gaps = append(h.gaps, c.TurnGap.Histogram)
}

func (h *causeHistograms) write(p *page) {
	write := func(f *family, parts []*hdrhistogram.Histogram, labels ...label) {
		total := merge(parts)
		writeBuckets(f, total.Export().Counts, sumSeconds(total), labels...)
	}
	fsyncs := p.family("pulsemq_fsync_seconds", histogram,
		"Duration of fsyncs, by kind of file (journal or segment). Each includes the writes that were submitted with it.")
	write(fsyncs, h.journal, label{"file", "journal"})
	write(fsyncs, h.segment, label{"file", "segment"})
	write(p.family("pulsemq_shard_turn_gap_seconds", histogram,
		"Time between two turns of a shard's event loop, excluding intended sleep. New requests can wait this long."),
		h.gaps)
}

// bucketBounds are in seconds.
var bucketBounds = []float64{0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1,
	0.2, 0.5, 1, 2, 5, 10, 30, math.Inf(1)}

// bucketEnds holds, for each bound, the number of histogram buckets that start at or below it.
// Calling the histogram for its bars on every scrape would cause most of the scrape's garbage.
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

// writeBuckets adds a histogram. Unlike quantiles, it can be summed across brokers.
func writeBuckets(f *family, counts []int64, sum float64, labels ...label) {
	withBound := append(slices.Clone(labels), label{})
	next, count := 0, int64(0)
	for i, bound := range bucketBounds {
		for end := bucketEnds()[i]; next < end; next++ {
			count += counts[next]
		}
		withBound[len(labels)] = label{"le", strconv.FormatFloat(bound, 'f', -1, 64)}
		f.add("_bucket", float64(count), withBound...)
	}
	f.add("_sum", sum, labels...)
	f.add("_count", float64(count), labels...)
}

// recent returns the difference between total and the older snapshot.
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
