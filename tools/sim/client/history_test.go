package client

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Each anomaly is reported under its name, and the history of one log is not.
func TestHistoryNamesAnomalies(t *testing.T) {
	read := func(batches ...*Batch) (records []Record) {
		for i, b := range batches {
			records = append(records, Record{Offset: int64(i), Batch: b})
		}
		return records
	}
	// Before each case the first batch of a producer is at offset 0.
	for want, then := range map[string]func(h *History, first, second *Batch){
		"": func(h *History, a, b *Batch) {
			h.Position(b, 1)
			h.Audit(0, read(a, b))
		},
		"lost": func(h *History, a, b *Batch) {
			h.Position(b, 1)
			h.Audit(0, read(a))
		},
		"lost: it starts":      func(h *History, _, _ *Batch) { h.Starts(1) },
		"duplicate":            func(h *History, a, _ *Batch) { h.Position(a, 1) },
		"comes again":          func(h *History, a, _ *Batch) { h.Audit(0, read(a, a)) },
		"reordered":            func(h *History, a, b *Batch) { h.Audit(0, read(b, a)) },
		"inconsistent offsets": func(h *History, _, b *Batch) { h.Position(b, 0) },
		"aborted read": func(h *History, _, b *Batch) {
			b.Rejected = true
			h.Position(b, 1)
		},
		"stale read": func(h *History, _, _ *Batch) { h.Latest(&world.Node{}, 0, h.End) },
	} {
		c := NewCluster(world.New(1, 3))
		h := c.NewTopic().Partitions[0]
		batch := func(number int64) *Batch {
			return &Batch{Number: number, Span: 1, History: h, Base: -1}
		}
		first := batch(1)
		h.Position(first, 0)
		then(h, first, batch(2))
		if (c.Failed == nil) != (want == "") ||
			want != "" && !strings.Contains(c.Failed.Error(), want) {
			t.Errorf("%q is reported as: %v", want, c.Failed)
		}
	}
}
