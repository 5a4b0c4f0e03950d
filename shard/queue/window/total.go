package window

import "fmt"

// Total sums the space that a partition's windows reserve in its state file. Reading it takes time only for the
// windows that have changed since the last read.
//
// Invariant: reserved and sparse are the sums of the windows' shares, and a window's share is up to date unless
// the window is in changed.
type Total struct {
	reserved int
	sparse   int
	changed  []*Window
}

// share is a window's part of a Total.
type share struct {
	total    *Total // nil if the window is in none
	changed  bool   // in total.changed
	sparse   bool
	reserved int
}

// reservedBytes returns the most that the window's snapshot can take without getting more records. It leaves
// out text and dead ranges, which have their own limits.
func (w *Window) reservedBytes() int { return w.Bytes() - w.TextBytes() - w.DeadRangeBytes() }

// noteChange must be called by every method that may change reservedBytes or Sparse.
func (w *Window) noteChange() {
	if s := &w.share; !s.changed && s.total != nil {
		s.changed, s.total.changed = true, append(s.total.changed, w)
	}
}

// Add adds a window.
func (t *Total) Add(w *Window) {
	w.share = share{total: t}
	w.noteChange()
}

// Remove removes a window.
func (t *Total) Remove(w *Window) {
	t.update()
	t.replace(w, share{})
}

// Reserved returns the reserved bytes, and whether any window is sparse.
func (t *Total) Reserved() (bytes int, sparse bool) {
	t.update()
	return t.reserved, t.sparse > 0
}

func (t *Total) update() {
	for _, w := range t.changed {
		t.replace(w, share{total: t, sparse: w.Sparse, reserved: w.reservedBytes()})
	}
	clear(t.changed)
	t.changed = t.changed[:0]
}

func (t *Total) replace(w *Window, s share) {
	if t.reserved += s.reserved - w.share.reserved; s.sparse {
		t.sparse++
	}
	if w.share.sparse {
		t.sparse--
	}
	w.share = s
}

// Check returns an error if the total differs from the sum of the given windows.
func (t *Total) Check(windows func(func(*Window) bool)) error {
	reserved, sparse := 0, 0
	for w := range windows {
		if reserved += w.reservedBytes(); w.Sparse {
			sparse++
		}
	}
	if t.update(); t.reserved != reserved || t.sparse != sparse {
		return fmt.Errorf("the total has %d reserved bytes and %d sparse windows, want %d and %d",
			t.reserved, t.sparse, reserved, sparse)
	}
	return nil
}
