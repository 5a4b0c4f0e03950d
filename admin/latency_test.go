package admin

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/netio"
)

// A bucket counts the bars of the histogram that begin at or below its bound.
func TestLatencyBucketsMatchTheHistogram(t *testing.T) {
	h, random := netio.NewLatency(), rand.New(rand.NewPCG(1, 2))
	for _, bound := range bucketBounds[:len(bucketBounds)-1] {
		for range 1000 { // close around each bound, where a count more or less shows
			_ = h.RecordValue(int64(bound * 1e9 * (0.8 + 0.4*random.Float64())))
		}
	}
	p := newPage()
	p.beginSample()
	new(latencies).write(p, "s", time.Now(), h)
	for _, bound := range bucketBounds {
		want := int64(0)
		for _, bar := range h.Distribution() {
			if float64(bar.From) <= bound*1e9 {
				want += bar.Count
			}
		}
		key := history.Key{Metric: "pulsemq_stage_seconds_bucket",
			Subject: "s/" + strconv.FormatFloat(bound, 'f', -1, 64)}
		if got := p.values[key]; got != float64(want) || want == 0 {
			t.Errorf("up to %v s: %v requests, want %d", bound, got, want)
		}
	}
}
