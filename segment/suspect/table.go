package suspect

import "slices"

// Table has the suspects that one component rereads, and their schedule. The zero value is empty.
//
// Invariant: order and byKey have the same entries.
type Table[K comparable] struct {
	order []*entry[K] // the one that Next has returned least recently comes first
	byKey map[K]*entry[K]
}

type entry[K comparable] struct {
	key   K
	watch Watch
	dueAt int64
}

// Len returns the number of suspects.
func (t *Table[K]) Len() int { return len(t.order) }

// Has reports whether a key is a suspect.
func (t *Table[K]) Has(key K) bool { return t.byKey[key] != nil }

// Add makes a key a suspect whose first reread is due now, unless it is one already.
func (t *Table[K]) Add(key K, now int64) {
	if t.Has(key) {
		return
	}
	if t.byKey == nil {
		t.byKey = make(map[K]*entry[K])
	}
	e := &entry[K]{key: key, dueAt: now}
	t.order, t.byKey[key] = append(t.order, e), e
}

// Fail is like Watch.Fail, and schedules the next reread. The key stays a suspect until Forget.
func (t *Table[K]) Fail(key K, now int64, ranges ...Range) Loss {
	t.Add(key, now)
	e := t.byKey[key]
	e.dueAt = now + RereadNanos
	return e.watch.Fail(now, ranges...)
}

// Follow lets a suspect that has just failed for the first time skip the wait, if rereads have confirmed a related
// loss within ConfirmNanos. A reader would otherwise wait for many ranges in turn. The suspect must still fail its rereads.
func (t *Table[K]) Follow(key K, earlier Loss, now int64) {
	if earlier.reread && now-earlier.at < ConfirmNanos {
		t.byKey[key].watch.since = now - ConfirmNanos
	}
}

// Reset is like Watch.Reset, and schedules the next reread.
func (t *Table[K]) Reset(key K, now int64) {
	if e := t.byKey[key]; e != nil {
		e.watch.Reset()
		e.dueAt = now + RereadNanos
	}
}

// Postpone sets the time of a suspect's next reread, if the usual time doesn't suit its owner.
func (t *Table[K]) Postpone(key K, until int64) { t.byKey[key].dueAt = until }

// Forget removes a suspect, if the table has it.
func (t *Table[K]) Forget(key K) {
	if e := t.byKey[key]; e != nil {
		delete(t.byKey, key)
		i := slices.Index(t.order, e)
		t.order = slices.Delete(t.order, i, i+1)
	}
}

// Next returns a suspect whose reread is due. It is due again after RereadNanos, so the caller may leave it for later.
func (t *Table[K]) Next(now int64) (key K, ok bool) {
	i := slices.IndexFunc(t.order, func(e *entry[K]) bool { return e.dueAt <= now })
	if i < 0 {
		return key, false
	}
	e := t.order[i]
	e.dueAt = now + RereadNanos
	t.order = append(slices.Delete(t.order, i, i+1), e)
	return e.key, true
}
