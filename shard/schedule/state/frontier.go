package state

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Position is a message's sort key in delivery order. It is unique to the message.
type Position struct {
	Due    int64       // Unix milliseconds
	Offset core.Offset // at which it was produced to the schedule topic
}

// Start sorts before every message, and End after every message.
var (
	Start = Position{Due: math.MinInt64}
	End   = Position{Due: math.MaxInt64}
)

// Before reports whether p is delivered before q.
func (p Position) Before(q Position) bool {
	return p.Due < q.Due || p.Due == q.Due && p.Offset < q.Offset
}

// Mark describes a set of messages: those that were produced at an offset less than Below, and that
// come at or before UpTo in delivery order.
type Mark struct {
	Below core.Offset
	UpTo  Position
}

// Frontier is a set of messages that grows in delivery order. It is the union of its marks. A
// single position could not describe the set: if the clock is behind, a new message can be due
// before others that were already released.
//
// Invariant: no mark's messages include all of an earlier mark's, so there is usually only one
// mark.
type Frontier []Mark

// Has reports whether a message is in the set.
func (f Frontier) Has(p Position) bool {
	for _, m := range f {
		if p.Offset < m.Below && !m.UpTo.Before(p) {
			return true
		}
	}
	return false
}

// Floor returns the offset below which every message is in the set.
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
