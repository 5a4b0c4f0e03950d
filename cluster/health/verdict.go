package health

import (
	"math/bits"
	"time"
)

const (
	// A node becomes slow after slowPeriods bad periods among the last windowPeriods.
	slowPeriods, windowPeriods = 5, 7

	// recoveryPeriods is how many good periods in a row end that. Each relapse doubles the number, up
	// to relapsesMax times, because some nodes are slow only while they lead.
	recoveryPeriods, relapsesMax = 10, 5

	// forgetPeriods is how long after a recovery the relapses are forgotten.
	forgetPeriods = int(30 * time.Minute / Period)
)

// Verdict says why a node is slow. It is zero for a healthy node.
type Verdict struct {
	Cause            Cause
	Delay, PeerDelay time.Duration
}

// history turns the verdicts on single periods into one that changes rarely.
type history struct {
	verdict  Verdict
	bad      [causes]uint8 // a bit for each period in the window
	latest   [causes]Verdict
	good     int // periods since the last bad one while slow
	episodes int // times that the node has recently become slow
}

func (h *history) add(period Verdict) {
	h.latest[period.Cause] = period
	all, usual := uint8(0), CPU
	for c := CPU; c < causes; c++ {
		if h.bad[c] = h.bad[c] << 1 & (1<<windowPeriods - 1); c == period.Cause {
			h.bad[c] |= 1
		}
		if all |= h.bad[c]; bits.OnesCount8(h.bad[c]) > bits.OnesCount8(h.bad[usual]) {
			usual = c
		}
	}
	h.good++
	slow := h.verdict.Cause != None
	switch {
	case period.Cause != None && bits.OnesCount8(all) >= slowPeriods:
		if h.verdict, h.good = h.latest[usual], 0; !slow {
			h.episodes++
		}
	case slow && period.Cause != None && bits.OnesCount8(all) > 1: // healthy nodes have single hiccups too
		h.good = 0
	case slow && h.good >= recoveryPeriods<<min(h.episodes-1, relapsesMax):
		h.verdict, h.good = Verdict{}, 0
	case !slow && h.good >= forgetPeriods:
		h.episodes = 0
	}
}
