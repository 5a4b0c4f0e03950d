package balance

import (
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// quickMoves is how often the recent periods alone can move a partition: once to find its place, and once
	// more after the load has changed.
	quickMoves = 2
	// forgetTime is how long a partition's last attempt is remembered. Most loads repeat daily.
	forgetTime = int64(24 * time.Hour)
)

// Attempts remembers the moves that a node has tried. It has one entry for each partition with an attempt in the
// last forgetTime.
type Attempts map[core.PartitionID]attempts

type attempts struct {
	moves    int
	refusals int   // since the last move
	at       int64 // monotonic, of the last attempt
}

// Record adds the outcome of an attempt.
func (a Attempts) Record(id core.PartitionID, moved bool, now int64) {
	p := a[id]
	if p.at = now; moved {
		p.moves, p.refusals = p.moves+1, 0
	} else {
		p.refusals++
	}
	a[id] = p
}

// Forget drops the old entries.
func (a Attempts) Forget(now int64) {
	maps.DeleteFunc(a, func(_ core.PartitionID, p attempts) bool { return now-p.at >= forgetTime })
}

// backingOff reports whether a partition must wait after a refused move. The wait doubles with each refusal,
// because a canceled move delays clients too.
func (p attempts) backingOff(now int64) bool {
	return p.refusals > 0 && (now-p.at)>>p.refusals < Period
}
