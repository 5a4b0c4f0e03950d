package queue

import "github.com/pulsemq/pulsemq/shard/queue/window"

// A new leader must read the waiting jobs again to find their keys. So that newer jobs don't wait for that,
// a second scanner starts after the jobs that the window's KeyFilter covers. It admits the jobs whose keys
// are not in the filter, and leaves the others to the first scanner. Each key's jobs are therefore still
// admitted in order. The second scanner ends when the first has caught up with it, or when a read fails.

// keyFilterSpareBytes is the space in a partition's state file that a key filter leaves free.
const keyFilterSpareBytes = 256 << 10

// scanAhead is the position of the second scanner.
type scanAhead struct {
	scanner
	next   int64
	filter window.KeyFilter // the window's filter may be replaced meanwhile
}

// beginScanAhead starts the second scanner, if the window has a filter.
func (v *level) beginScanAhead() {
	if f := v.window.KeyFilter; f.Below > v.window.Unread() {
		v.ahead = &scanAhead{scanner: scanner{level: v, classifier: v.scanner.classifier}, next: f.Below, filter: f}
	}
}

// isAhead reports whether s is the level's second scanner.
func (s *scanner) isAhead() bool { return s.level.ahead != nil && s == &s.level.ahead.scanner }

// replaced reports whether the level no longer uses the scanner.
func (s *scanner) replaced() bool { return s.level.scanner != s && !s.isAhead() }

// advanceAhead is scanner.advance for the second scanner.
func (v *level) advanceAhead() (admitted, more bool) {
	a, w := v.ahead, v.window
	if a == nil {
		return false, false
	}
	unread := w.Unread()
	if unread >= a.next {
		v.ahead = nil
		return false, false
	}
	w.SeekUnread(a.next)
	admitted, more = a.advance()
	a.next = w.Unread()
	w.SeekUnread(unread)
	return admitted, more
}

// noteKeys queues the op that keeps the window's filter up to date, if one is due.
func (v *level) noteKeys() {
	w, log := v.window, v.queue.partition.Offsets
	if v.notingKeys || v.ahead != nil || w.KeyFilter.Below == 0 && (!v.filtersKeys || w.Size() == w.Records()) {
		return
	}
	records := min(v.queue.config().WindowMax, window.NotedRecordsMax)
	if !v.filtersKeys {
		records = w.Size() + 1
	}
	if op, due := w.NextKeyNote(records, log.Table.QueueRoom(log.Growth)-keyFilterSpareBytes); due {
		v.notingKeys = true
		v.add(op)
	}
}
