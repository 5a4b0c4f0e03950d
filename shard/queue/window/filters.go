package window

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// FiltersMax bounds the entries of Filters.
const FiltersMax = 32

// Filter is a filter that a group has had. Its empty Text selects every record.
type Filter struct {
	Text  string
	From  int64 // the group had not scanned this offset or any later one when the filter was set
	Until int64 // the end of the log when the filter was replaced, or math.MaxInt64
}

// Filters is a group's history of filters in a partition, with the current one last. A record is a job if it
// is below the Until of a filter that it matches. Copies of a window share the list, so it is never modified.
type Filters []Filter

// Change returns the history with a new current filter. The group has finished the records below low and
// scanned none from high on, and the log ends at end.
func (list Filters) Change(text string, low, high, end int64) Filters {
	changed, current := list.replace(text, high, end)
	if len(changed) == FiltersMax {
		if changed[0].Until > low { // running other messages is better than dropping jobs
			changed[1] = Filter{From: changed[1].Until, Until: changed[1].Until}
		}
		changed = changed[1:]
	}
	return append(changed, current)
}

// Overflows reports whether Change would have to make a job of every record in a part of the backlog, which
// begins at unscanned.
func (list Filters) Overflows(text string, low, unscanned, high, end int64) bool {
	earlier, _ := list.replace(text, high, end)
	return len(earlier) == FiltersMax && earlier[0].Until > low && earlier[1].Until > unscanned
}

// replace returns the earlier filters and the current one after a change, however many there are.
func (list Filters) replace(text string, high, end int64) (earlier Filters, current Filter) {
	current = Filter{text, high, math.MaxInt64}
	for _, f := range list {
		if f.Until = min(f.Until, end); f.Text == text && f.Until >= high { // it has applied without a gap
			current.From = min(current.From, f.From)
		} else {
			earlier = append(earlier, f)
		}
	}
	return earlier, current
}

// DropBacklog returns the history in which the earlier filters select nothing from low on.
func (list Filters) DropBacklog(low int64) Filters {
	list = slices.Clone(list)
	for i := range len(list) - 1 {
		list[i].Until = min(list[i].Until, low)
	}
	return list
}

// Bytes returns the maximum size of the list in a snapshot.
func (list Filters) Bytes() (bytes int) {
	for i := range list {
		bytes += 1 + 2*9 + 2 + len(list[i].Text)
	}
	return bytes
}

// Op returns the op that stores the list.
func (list Filters) Op() Op { return Op{Kind: SetFilters, Text: string(list.append(nil))} }

func (list Filters) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, f := range list {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(f.From)), uint64(f.Until))
		b = append(binary.AppendUvarint(b, uint64(len(f.Text))), f.Text...)
	}
	return b
}

// ParseFilters decodes and validates the Text of a SetFilters op.
func ParseFilters(text string) (Filters, error) {
	r := reader{b: []byte(text)}
	list := r.filters()
	if len(r.b) > 0 {
		r.fail(errors.New("found extra bytes after a group's filters"))
	}
	return list, r.err
}

func (r *reader) filters() (list Filters) {
	for n := r.uvarint(FiltersMax); n > 0 && r.err == nil; n-- {
		f := Filter{From: r.after(0), Until: r.after(0), Text: r.string(math.MaxInt16)}
		if _, err := core.ParseQueueFilter(f.Text); err != nil {
			r.fail(err)
		}
		list = append(list, f)
	}
	return list
}

// Untouched reports whether a record has a slot, and is waiting for its first delivery.
func (w *Window) Untouched(offset int64) bool {
	i, ok := w.lookup(offset)
	return ok && w.peek(i).state == Available && w.peek(i).mark == free && w.peek(i).attempts == 0
}
