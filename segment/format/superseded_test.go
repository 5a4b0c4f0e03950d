package format_test

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestSupersededSegments(t *testing.T) {
	h := func(number core.SegmentNumber, base, replaces core.Index) format.FileHeader {
		return format.FileHeader{Segment: number, BaseIndex: base, ReplacesNext: replaces}
	}
	for name, c := range map[string]struct {
		headers []format.FileHeader
		out     []bool
	}{
		"nothing compacted": {[]format.FileHeader{h(1, 1, 0), h(2, 10, 0)}, []bool{false, false}},
		"both there": {[]format.FileHeader{h(1, 1, 0), h(2, 10, 0), h(9, 1, 20),
			h(3, 20, 0)}, []bool{true, true, false, false}},
		"one already gone": {[]format.FileHeader{h(2, 10, 0), h(9, 1, 20)}, []bool{true, false}},
		"twice compacted": {[]format.FileHeader{h(1, 1, 0), h(9, 1, 20), h(12, 1, 40),
			h(3, 20, 0)}, []bool{true, true, false, true}},
		"stale, first input replaced": {[]format.FileHeader{h(9, 1, 20), h(12, 1, 10), h(2, 10, 0)},
			[]bool{true, false, false}},
		"stale, last input replaced": {[]format.FileHeader{h(1, 1, 0), h(9, 1, 20), h(12, 10, 30)},
			[]bool{false, true, false}},
		"stale, and the only copy": {[]format.FileHeader{h(9, 1, 20), h(12, 10, 30)}, []bool{false, false}},
		"later begins there": {[]format.FileHeader{h(9, 1, 20), h(10, 20, 30), h(3, 30, 0)},
			[]bool{false, false, false}},
	} {
		if got := format.SupersededSegments(c.headers); !slices.Equal(got, c.out) {
			t.Errorf("%s: %v, want %v", name, got, c.out)
		}
	}
}
