package window

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// hold is why a gate keeps a record from being claimed, whatever its state and mark.
type hold uint8

const (
	unread    hold = iota // nobody has said yet what its key is, and whether it is this window's
	open                  // nothing holds it
	behind                // earlier records of its key have not ended
	throttled             // its key has had its rate
)

// gated is what a gate knows of one record.
type gated struct {
	key            *key  // nil without one, and when the record has ended
	previous, next int64 // of those that are behind in its key
	hold           hold
	ready          bool // by its state and mark
}

// KeyLimits bound each key of a window; core.CountUnlimited does not.
type KeyLimits struct {
	Active int // records that have had their turn and have not ended
	Rate   int // claims a second
}

// NoKeyLimits are those of a group that does not look at keys.
var NoKeyLimits = KeyLimits{core.CountUnlimited, core.CountUnlimited}

// gate keeps the records of a window from being claimed until they have been read and admitted, in
// the order of their offsets, and then for as long as their keys say. Like marks it is lost with
// the process: the log has all that it takes to make it again.
//
// Invariant: exactly the records from admitted on are unread.
type gate struct {
	ring        []gated // as that of the window
	admitted    int64
	waiting     int   // records that are behind or throttled
	due         int64 // no throttled record is released before; monotonic
	frontier    int64 // behind the highest record that was claimed
	gatherUntil int64 // see claimFrom
	keys
}

func (g *gate) at(offset int64) *gated { return &g.ring[int(offset)&(len(g.ring)-1)] }

// Gate begins a gate, or begins it anew: nothing is claimed until it is admitted.
func (w *Window) Gate(limits KeyLimits, now int64) {
	w.Ungate()
	g := &gate{ring: make([]gated, len(w.ring)), admitted: w.low, due: never,
		keys: keys{byHash: map[uint64]*key{}, activeMax: limits.Active}}
	if limits.Rate != core.CountUnlimited {
		g.interval = limit.Interval(limits.Rate)
		g.firstDue = now + g.interval
	}
	for o := w.nextReady(w.low); o < w.high; o = w.nextReady(o + 1) {
		g.at(o).ready = true
		w.setReady(o, false)
	}
	w.gate = g
}

// Ungate ends the gate, if there is one.
func (w *Window) Ungate() {
	for o := w.low; o < w.high && w.gate != nil; o++ {
		w.setReady(o, w.gate.at(o).ready)
	}
	w.gate = nil
}

// Unread is the record of a gated window that Admit or Exclude takes next.
func (w *Window) Unread() int64 { return max(w.gate.admitted, w.low) }

// Unadmitted is how many records are available, and wait for nothing but being read.
func (w *Window) Unadmitted() (records int) {
	if w.gate == nil {
		return 0
	}
	for o := w.Unread(); o < w.high; o++ {
		if w.gate.at(o).ready {
			records++
		}
	}
	return records
}

// KeyWaiting is how many records wait for their key.
func (w *Window) KeyWaiting() int {
	if w.gate == nil {
		return 0
	}
	return w.gate.waiting
}

// Admit lets the next record have its turn among those with the same hash; 0 is no key.
func (w *Window) Admit(hash uint64, now int64) {
	o, r := w.read()
	if hash == 0 || r.state.ended() {
		w.setHold(o, open)
		return
	}
	w.joinKey(o, w.gate.find(hash, now))
}

// Exclude says that the next record is not to be delivered from this window. True: it is marked,
// for the caller to end.
func (w *Window) Exclude() bool {
	o, r := w.read()
	marked := !r.state.ended() && (r.mark == free || r.mark == resting)
	if marked {
		w.set(o, r, r.state, closing, false)
	}
	w.setHold(o, open)
	return marked
}

func (w *Window) read() (int64, *record) {
	o := w.Unread()
	w.gate.admitted = o + 1
	w.reach(o + 1)
	return o, w.at(o)
}

func (w *Window) setHold(o int64, h hold) {
	s := w.gate.at(o)
	if s.hold > open {
		w.gate.waiting--
	}
	if s.hold = h; h > open {
		w.gate.waiting++
	}
	w.setReady(o, s.ready && h == open)
}

// setGated is the gate's part of set. It returns whether the record was ready by state and mark.
func (w *Window) setGated(o int64, state State, ready bool) (was bool) {
	s := w.gate.at(o)
	was, s.ready = s.ready, ready
	w.setReady(o, ready && s.hold == open)
	if s.key != nil && state.ended() {
		w.leaveKey(o)
	}
	return was
}

// gatherTime is for how long records whose turn has come may be left for a delivery of their own.
const gatherTime = int64(25 * time.Millisecond)

// claimFrom is where a claim begins. Records that had to wait for their key lie scattered far
// behind the new ones, and to take each along at once makes every delivery read all between. So
// while there are enough new ones, the others gather for a moment.
func (w *Window) claimFrom(limits *ClaimLimits) int64 {
	if g := w.gate; g != nil && g.waiting > 0 && g.interval == 0 && limits.Now < g.gatherUntil &&
		w.readyCount > gatedBridgeMax/2 {
		// One that was never delivered is passed over by no limit that would allow an earlier one.
		if o := w.nextReady(max(g.frontier, w.first)); o < min(w.high, limits.End) &&
			w.at(o).attempts == 0 {
			return o
		}
	}
	return w.first
}

// claimed notes how far a claim has come; lowest: it has left nothing behind.
func (g *gate) claimed(s Span, lowest bool, now int64) {
	if lowest && s.Next >= g.frontier {
		g.gatherUntil = now + gatherTime
	}
	g.frontier = max(g.frontier, s.Next)
}

// grow follows the window's ring.
func (g *gate) grow(size int, low, high int64) {
	was := *g
	g.ring = make([]gated, size)
	for o := low; o < high; o++ {
		*g.at(o) = *was.at(o)
	}
}
