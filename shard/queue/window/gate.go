package window

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// hold is why a gate keeps a record from being claimed, whatever its state and mark.
type hold uint8

const (
	unread    hold = iota // nobody has said yet what its key is, and whether it is this window's
	open                  // nothing holds it
	behind                // earlier records of its key have not ended
	throttled             // its key has had its rate
	lockedOut             // records of other priority levels have its key's lock
)

// gated is what a gate knows of one record.
type gated struct {
	key            *key // nil without one, and when the record has ended
	previous, next slot // of those that are behind in its key
	hold           hold
	ready          bool // by its state and mark
	locked         bool // it has its key's lock
}

// KeyLimits bound each key of a window; the unlimited values do not.
type KeyLimits struct {
	Active int       // records that have had their turn and have not ended
	Rate   core.Rate // of claims
}

// NoKeyLimits are those of a group that does not look at keys.
var NoKeyLimits = KeyLimits{core.CountUnlimited, core.RateUnlimited}

// gate keeps the records of a window from being claimed until they have been read and admitted, in
// the order of their offsets, and then for as long as their keys say. Like marks it is lost with
// the process: the log has all that it takes to make it again.
//
// Invariant: exactly the records from admitted on are unread.
type gate struct {
	ring        []gated // as that of the window
	admitted    slot
	settled     int      // records, since the last compaction
	locks       KeyLocks // nil with one level, and without a limit
	waiting     int      // records that their key holds
	due         int64    // no throttled record is released before; monotonic
	frontier    int64    // behind the highest record that was claimed
	gatherUntil int64    // see claimFrom
	keys
}

func (g *gate) at(i slot) *gated { return &g.ring[int(i)&(len(g.ring)-1)] }

// Gate begins a gate, or begins it anew: nothing is claimed until it is admitted. Windows that
// share locks begin and end their gates together.
func (w *Window) Gate(limits KeyLimits, locks KeyLocks, now int64) {
	w.Ungate()
	g := &gate{ring: make([]gated, len(w.ring)), admitted: w.low, due: never,
		settled: w.byState[Settled], locks: locks,
		keys: keys{byHash: map[uint64]*key{}, activeMax: limits.Active}}
	if limits.Rate != core.RateUnlimited {
		g.interval = limits.Rate.Interval()
		g.firstDue = now + min(g.interval, int64(time.Second))
	}
	for i := w.nextReady(w.low); i < w.high; i = w.nextReady(i + 1) {
		g.at(i).ready = true
		w.setReady(i, false)
	}
	w.gate = g
}

// Ungate ends the gate, if there is one.
func (w *Window) Ungate() {
	for i := w.low; i < w.high && w.gate != nil; i++ {
		w.setReady(i, w.gate.at(i).ready)
	}
	w.gate = nil
}

// Unread is the record of a gated window that Admit or Exclude takes next.
func (w *Window) Unread() int64 { return w.offsetOf(w.unread()) }

func (w *Window) unread() slot { return max(w.gate.admitted, w.low) }

// Unadmitted is how many records are available, and wait for nothing but being read.
func (w *Window) Unadmitted() (records int) {
	if w.gate == nil {
		return 0
	}
	for i := w.unread(); i < w.high; i++ {
		if w.gate.at(i).ready {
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
	i, r := w.read()
	if hash == 0 || r.state.ended() {
		w.setHold(i, open)
		return
	}
	w.joinKey(i, w.gate.find(hash, now))
	if (r.attempts > 0 || r.state == Delayed || r.mark != free) && w.gate.at(i).hold == open {
		w.lock(i) // it had it before this gate
	}
}

// Exclude says that the next record is not to be delivered from this window. True: it is marked,
// for the caller to end.
func (w *Window) Exclude() bool {
	i, r := w.read()
	marked := !r.state.ended() && (r.mark == free || r.mark == resting)
	if marked {
		w.set(i, r, r.state, closing, false)
	}
	w.setHold(i, open)
	return marked
}

func (w *Window) read() (slot, *record) {
	i := w.unread()
	w.gate.admitted = i + 1
	w.reach(i + 1)
	return i, w.at(i)
}

func (w *Window) setHold(i slot, h hold) {
	s := w.gate.at(i)
	if s.hold > open {
		w.gate.waiting--
	}
	if s.hold = h; h > open {
		w.gate.waiting++
	}
	w.setReady(i, s.ready && h == open)
}

// setGated is the gate's part of set. It returns whether the record was ready by state and mark.
func (w *Window) setGated(i slot, state State, ready bool) (was bool) {
	s := w.gate.at(i)
	was, s.ready = s.ready, ready
	w.setReady(i, ready && s.hold == open)
	if state == Settled {
		w.gate.settled++
	}
	if s.key != nil && state.ended() {
		w.leaveKey(i)
	}
	return was
}

// gatherTime is for how long records whose turn has come may be left for a delivery of their own.
const gatherTime = int64(25 * time.Millisecond)

// claimFrom is where a claim begins. Records that had to wait for their key lie scattered far
// behind the new ones, and to take each along at once makes every delivery read all between. So
// while there are enough new ones, the others gather for a moment.
func (w *Window) claimFrom(limits *ClaimLimits) slot {
	if g := w.gate; g != nil && g.waiting > 0 && g.interval == 0 && limits.Now < g.gatherUntil &&
		w.readyCount > gatedBridgeMax/2 {
		// One that was never delivered is passed over by no limit that would allow an earlier one.
		from, to := w.slots(g.frontier, limits.End)
		if i := w.nextReady(max(from, w.first)); i < to && w.at(i).attempts == 0 {
			return i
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
func (g *gate) grow(size int, low, high slot) {
	was := *g
	g.ring = make([]gated, size)
	for i := low; i < high; i++ {
		*g.at(i) = *was.at(i)
	}
}
