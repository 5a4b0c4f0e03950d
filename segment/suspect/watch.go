package suspect

import "slices"

const (
	// ConfirmNanos is how long a range must fail every reread. It is below the 30 seconds in which work must resume.
	ConfirmNanos = 20e9
	// RereadNanos is the pause between two reads of a suspect.
	RereadNanos = 1e9
	// failuresMin keeps time alone from confirming a range that was hardly read, as after a pause of the process.
	failuresMin = 3
)

// Loss is the proof that data is lost. The zero value proves nothing.
type Loss struct {
	proven bool
	reread bool // rereads have confirmed it, at the time below
	at     int64
}

// Declare returns the proof for a loss that no reread can disprove, such as a missing file, or one that an operator
// has confirmed. A test limits its callers.
func Declare() Loss { return Loss{proven: true} }

// Proven reports whether the data may be skipped.
func (l Loss) Proven() bool { return l.proven }

// Range is the part [Start, End) of a file. Its owner chooses the unit, such as bytes or offsets.
type Range struct{ Start, End int64 }

// Watch counts the consecutive failures of one suspect. The zero value has seen none.
type Watch struct {
	ranges   []Range
	failures int
	since    int64
}

// Fail records a read that has failed in the given ranges, and returns the proof once they are confirmed. The watch
// starts over if the previous read failed in other ranges. A suspect that fails as a whole needs no ranges.
func (w *Watch) Fail(now int64, ranges ...Range) Loss {
	if w.failures == 0 || !slices.Equal(ranges, w.ranges) {
		*w = Watch{ranges: slices.Clone(ranges), since: now}
	}
	w.failures++
	if w.failures < failuresMin || now-w.since < ConfirmNanos {
		return Loss{}
	}
	return Loss{proven: true, reread: true, at: now}
}

// Reset forgets the failures. It is for a read that has succeeded, or that says nothing about the suspect.
func (w *Watch) Reset() { *w = Watch{} }
