package core

import (
	"reflect"
	"testing"
)

func TestHistoryRecognizesCopies(t *testing.T) {
	first, second := StartToken{Start: 1, Value: 11}, StartToken{Start: 2, Value: 22}
	renewed := StartToken{Start: 2, Value: 22, Renewals: 1}
	backup := (*History)(nil).With(first, StartToken{})
	snapshot := backup.With(second, first)
	original := snapshot.With(renewed, second)
	for _, registered := range []StartToken{{}, first, second, renewed} {
		if !original.Includes(registered) {
			t.Errorf("the original directory does not include %+v", registered)
		}
	}
	for name, copied := range map[string]*History{"from before tokens": nil, "backup": backup,
		"snapshot": snapshot} {
		known := copied.Newest()
		for attempt := range uint64(3 * HistoryTokensMax) {
			copied = copied.With(StartToken{Start: known.Start + 1 + attempt, Value: 100 + attempt}, known)
			if copied.Includes(renewed) {
				t.Fatalf("%s: accepted at attempt %d", name, attempt+1)
			}
		}
		if len(copied.Tokens) != HistoryTokensMax || !copied.Includes(known) {
			t.Errorf("%s: failed startups left %+v", name, copied)
		}
	}
}

func TestHistoryEncoding(t *testing.T) {
	h := &History{Since: 3, Tokens: []StartToken{{3, 4, 5}, {6, 7, 8}}}
	b := h.Append(nil)
	if got, rest := ParseHistory(append(b, 9)); !reflect.DeepEqual(got, h) || len(rest) != 1 {
		t.Errorf("read %+v and %d more bytes, want %+v and 1", got, len(rest), h)
	}
	for n := range b {
		if got, _ := ParseHistory(b[:n]); got != nil {
			t.Errorf("the first %d bytes were read as %+v", n, got)
		}
	}
}
