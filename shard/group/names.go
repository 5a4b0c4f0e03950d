package group

import (
	"encoding/binary"
	"slices"
)

// nameTable has one copy of each topic name that a group's members list. They refer to a name by its
// index. See ADR 17.
//
// Responses share list with the reactors, so an entry that a member refers to is never overwritten.
type nameTable struct {
	list    []string
	size    int            // in a record
	indexes map[string]int // nil until a lookup needs it
}

// linearNamesMax is the length up to which a table is searched without a map.
const linearNamesMax = 16

// findName returns the index of a name, or -1. It tries the index likely first.
func findName[T string | []byte](t *nameTable, name T, likely int) int {
	if likely < len(t.list) && t.list[likely] == string(name) {
		return likely
	}
	if len(t.list) <= linearNamesMax {
		return slices.IndexFunc(t.list, func(other string) bool { return other == string(name) })
	}
	if t.indexes == nil {
		t.indexes = make(map[string]int, len(t.list))
		for i, other := range t.list {
			t.indexes[other] = i
		}
	}
	if i, ok := t.indexes[string(name)]; ok {
		return i
	}
	return -1
}

// internNames adds the names that are new, and returns the indexes of all in ascending order.
func internNames[T string | []byte](t *nameTable, names []T) []int {
	indexes, at := make([]int, len(names)), -1
	for i, name := range names {
		if at = findName(t, name, at+1); at < 0 {
			at = t.add(string(name))
		}
		indexes[i] = at
	}
	slices.Sort(indexes)
	return indexes
}

func (t *nameTable) add(name string) (index int) {
	if t.indexes != nil {
		t.indexes[name] = len(t.list)
	}
	t.list, t.size = append(t.list, name), t.size+textPrefixSize+len(name)
	return len(t.list) - 1
}

// truncate drops the names that were added for a rejected member, and their memory.
func (t *nameTable) truncate(length int) {
	if length < len(t.list) {
		*t = nameTable{list: append([]string(nil), t.list[:length]...), size: t.size - namesSize(t.list[length:])}
	}
}

// span is the names at the indexes [base, next).
type span struct{ base, next int }

// appendSpan appends s, or merges it into the last span. It must not start before that one.
func appendSpan(spans []span, s span) []span {
	if last := len(spans) - 1; last >= 0 && spans[last].next >= s.base {
		spans[last].next = s.next
		return spans
	}
	return append(spans, s)
}

// nameUsage collects the names that are in use. Each element is the end of the longest span that starts there.
type nameUsage []int

func (t *nameTable) usage() nameUsage { return make(nameUsage, len(t.list)) }

func (u nameUsage) add(s span) { u[s.base] = max(u[s.base], s.next) }

// each yields the indexes that are in use.
func (u nameUsage) each(yield func(int) bool) {
	next := 0
	for i := range u {
		if next = max(next, u[i]); i < next && !yield(i) {
			return
		}
	}
}

// renumbering has the new index of each name that a table has kept.
type renumbering []int

func (r renumbering) of(s span) span { return span{r[s.base], r[s.base] + s.next - s.base} }

// keep drops the unused names. It returns nil if there are none.
func (t *nameTable) keep(used nameUsage) renumbering {
	kept, moved := nameTable{}, make(renumbering, len(t.list))
	for i := range used.each {
		moved[i] = kept.add(t.list[i])
	}
	if len(kept.list) == len(t.list) {
		return nil
	}
	*t = kept
	return moved
}

func appendNames(b []byte, names []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		b = appendText(b, name)
	}
	return b
}

// names reads what appendNames wrote.
func (r *recordReader) names() []string {
	names := make([]string, r.count())
	for i := range names {
		names[i] = r.text()
	}
	return names
}
