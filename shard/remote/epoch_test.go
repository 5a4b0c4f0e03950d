package remote

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestAnEntryThatIsOlderThanTheEpochTablePasses(t *testing.T) {
	short := &format.EpochTable{Starts: []format.EpochStart{{Term: 5, Index: 100}, {Term: 7, Index: 200}}}
	full := &format.EpochTable{}
	for i := range format.EpochTableMax {
		full.Starts = append(full.Starts, format.EpochStart{Term: core.Term(5 + 3*i), Index: core.Index(100 + 100*i)})
	}
	for i, c := range []struct {
		table *format.EpochTable
		term  core.Term
		index core.Index
		want  bool
	}{
		{short, 3, 99, true}, {short, 6, 99, false}, {short, 5, 199, true}, {short, 6, 199, false},
		{full, 7, 199, true}, {full, 8, 199, false}, {full, 7, 200, false}, {&format.EpochTable{}, 1, 1, false},
	} {
		if got := hasEntry(c.table, c.term, c.index); got != c.want {
			t.Errorf("case %d: term %d at index %d passes: %t, want %t", i, c.term, c.index, got, c.want)
		}
	}
}
