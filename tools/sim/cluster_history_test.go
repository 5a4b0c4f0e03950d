package main

import (
	"strings"
	"testing"
)

// Each anomaly is reported under its name, and the history of one log is not.
func TestHistoryNamesAnomalies(t *testing.T) {
	read := func(batches ...*sentBatch) (records []record) {
		for i, b := range batches {
			records = append(records, record{offset: int64(i), batch: b})
		}
		return records
	}
	// Before each case the first batch of a producer is at offset 0.
	for want, then := range map[string]func(h *history, first, second *sentBatch){
		"": func(h *history, a, b *sentBatch) {
			h.place(b, 1)
			h.audit(0, read(a, b))
		},
		"lost": func(h *history, a, b *sentBatch) {
			h.place(b, 1)
			h.audit(0, read(a))
		},
		"lost: it starts":      func(h *history, _, _ *sentBatch) { h.starts(1) },
		"duplicate":            func(h *history, a, _ *sentBatch) { h.place(a, 1) },
		"comes again":          func(h *history, a, _ *sentBatch) { h.audit(0, read(a, a)) },
		"reordered":            func(h *history, a, b *sentBatch) { h.audit(0, read(b, a)) },
		"inconsistent offsets": func(h *history, _, b *sentBatch) { h.place(b, 0) },
		"aborted read": func(h *history, _, b *sentBatch) {
			b.refused = true
			h.place(b, 1)
		},
		"stale read": func(h *history, _, _ *sentBatch) { h.latest(&node{}, 0, h.end) },
	} {
		c := newWorld(1, options{nodes: 3}).cluster
		h := c.newTopic().partitions[0]
		batch := func(number int64) *sentBatch {
			return &sentBatch{attempt: &attempt{number: number, span: 1}, history: h, base: -1}
		}
		first := batch(1)
		h.place(first, 0)
		then(h, first, batch(2))
		if (c.failed == nil) != (want == "") ||
			want != "" && !strings.Contains(c.failed.Error(), want) {
			t.Errorf("%q is reported as: %v", want, c.failed)
		}
	}
}
