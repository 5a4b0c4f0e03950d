package state

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Position is a message's place in the order of delivery. No two messages have the same.
type Position struct {
	Due    int64       // Unix milliseconds
	Offset core.Offset // at which it was produced to the schedule topic
}

// Start lies before every message, and End behind.
var (
	Start = Position{Due: math.MinInt64}
	End   = Position{Due: math.MaxInt64}
)

// Before says whether p is delivered before q.
func (p Position) Before(q Position) bool {
	return p.Due < q.Due || p.Due == q.Due && p.Offset < q.Offset
}

// Mark stands for the messages that were produced below an offset and lie up to a position.
type Mark struct {
	Below core.Offset
	UpTo  Position
}

// Frontier is a set of messages that grows in the order of delivery. One position would not do:
// under a clock that is behind, a new message is due before those that have gone already.
//
// Invariant: no mark includes an earlier one, so there is mostly one.
type Frontier []Mark

// Has says whether a message is in the set.
func (f Frontier) Has(p Position) bool {
	for _, m := range f {
		if p.Offset < m.Below && !m.UpTo.Before(p) {
			return true
		}
	}
	return false
}

// Floor is the offset below which every message is in the set.
func (f Frontier) Floor() core.Offset {
	if len(f) > 0 && f[0].UpTo == End {
		return f[0].Below
	}
	return 0
}

func (f *Frontier) add(m Mark) {
	*f = append(slices.DeleteFunc(*f, func(old Mark) bool {
		return old.Below <= m.Below && !m.UpTo.Before(old.UpTo)
	}), m)
}
