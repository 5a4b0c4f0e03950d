package background

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// windowMin guarantees progress, whatever the measurements say.
	windowMin = 128 << 10
	windowMax = 64 << 20

	// pressureDoublings is how often the smallest window doubles between no pressure and full pressure.
	pressureDoublings = 7

	// unlimited is the window of work that doesn't wait.
	unlimited = math.MaxInt64 / 2

	// A base latency is out of date after this many commits and this much time. The window then starts
	// again from its minimum, where the base can be measured.
	baseCommitsMax = 1000
	baseNanosMax   = int64(5 * time.Second)

	// rareCommitNanos is the time between commits from which each one moves the window further.
	rareCommitNanos = int64(20 * time.Millisecond)
)

// Pressure says how far work has fallen behind. At 0 it only gets the time that commits can spare. At
// 1, producers would have to wait for it, so it is not limited.
type Pressure float64

// Ramp returns a pressure that rises from 0 to 1 as a value goes from low to high.
func Ramp(value, low, high int64) Pressure {
	switch {
	case value <= low:
		return 0
	case value >= high:
		return 1
	}
	return Pressure(value-low) / Pressure(high-low)
}

// Scale returns 1 without pressure, and doubles evenly as the pressure rises.
func (p Pressure) Scale() float64 { return math.Exp2(pressureDoublings * float64(p)) }

// window returns the smallest window of work under this pressure.
func (p Pressure) window() int64 { return int64(windowMin * p.Scale()) }

// windowFor returns the window for work of a class. others is what the pressure of other shards adds.
func (s *Scheduler) windowFor(class Class, p Pressure, others, now int64) int64 {
	if p >= 1 || !s.waits(class, now) {
		return unlimited
	}
	if !s.Limited(class, now) {
		return max(s.reads.bytes(), p.window())
	}
	window, least := s.window.Load(), min(p.window()+others, windowMax)
	if least > 2*window {
		s.pressed.renew(now, activeNanos)
		s.widened.Store(least)
	} else if p == 0 && class > Writeback && s.pressed.holds(now) {
		return max(window, s.widened.Load()/2) // or work without pressure would lose its share of the disk
	}
	if class == Read && window == windowMin && p == 0 {
		return windowMin / 2 // a read needs no fsync, and a smaller one distorts the base latency less
	}
	return max(window, least)
}

func (s *Scheduler) noteFull() {
	if window := s.window.Load(); window != s.filled.Load() {
		s.filled.Store(window)
	}
}

// commits is what a shard knows about the latency of its journal's commits. It steers the window like
// a delay-based TCP, and needs no figure for the disk's bandwidth.
type commits struct {
	// base is about the median latency with no background work, or with the least. It includes every
	// delay that a smaller window can't remove, such as a network, other journals or a busy shard.
	base         int64
	baseAt       int64 // monotonic, when base was last measured
	baseAge      int   // commits since then
	stalledUntil int64 // monotonic; a stall before then is a repeated one
	endedAt      int64 // monotonic, of the last commit

	// The line and the window when the commit in flight started.
	line   line
	window int64

	bytes int64 // the commit's part of Scheduler.journalBytes

	late     bool // the last commit that met background work missed its target
	inFlight bool
	delayed  bool // it has waited for a piece of this shard, and the next piece waits for it
}

// CommitStarted reports that the shard has submitted a journal write that ends with an fsync.
func (q *Queue) CommitStarted(bytes int64) {
	bytes = max(bytes-core.DirectWriteBytesMin, 0) // one small batch on each shard is not a backlog
	q.commits.bytes = bytes
	q.scheduler.journalBytes.Add(bytes)
	q.commits.line, q.commits.window = unpack(q.scheduler.line.Load()), q.scheduler.window.Load()
	q.commits.inFlight = true
}

// CommitEnded reports the monotonic times of that commit, and adjusts the window.
func (q *Queue) CommitEnded(began, now int64) {
	s, c, took := q.scheduler, &q.commits, now-began
	c.inFlight, c.delayed = false, false
	s.journalBytes.Add(-c.bytes)
	alone := c.line.empty() && c.line == unpack(s.line.Load()) || !s.Limited(Writeback, began)
	base := c.base
	c.updateBase(took, now, alone || c.window == windowMin && !s.pressed.holds(began))
	rare := now-c.endedAt >= rareCommitNanos
	if c.endedAt = now; alone {
		return
	}
	// Writeback gains nothing from finishing early, so only bulk work may use all of delayMax.
	target, growth := 2*c.base, c.window/64
	if s.Active(began)&bulkClasses != 0 {
		target, growth = s.bulkTarget(c.base), c.window/32
	}
	q.detectStall(took, target, now)
	// A disk that is slow now and then, for reasons of its own, must not starve heavy producers.
	outlier := took > target && !c.late
	c.late = took > target
	// Steps start from the window that the commit met, so those of concurrent commits don't add up.
	window := s.window.Load()
	switch {
	case c.baseAge >= baseCommitsMax && now-c.baseAt >= baseNanosMax && !s.pressed.holds(began):
		window = windowMin
	case outlier && s.Active(began)&Producers != 0:
		window = min(window, c.window-growth)
	case took > target+target/2+target/4:
		window = min(window, c.window-c.window/4)
	case took > target:
		window = min(window, c.window-c.window/16)
	case window != c.window, window > s.filled.Load():
		return
	case c.window == windowMin && (took > base || took < base-base/4): // the base has not settled yet
		return
	case rare:
		window = c.window + 8*growth
	default:
		window = c.window + growth
	}
	s.window.Store(min(max(window, windowMin), windowMax))
}

// bulkTarget returns the latency to which bulk work may raise a base latency.
func (s *Scheduler) bulkTarget(base int64) int64 { return base + max(base, s.delayMax) }

// updateBase moves the base latency toward that of a commit, if background work can't explain it.
func (c *commits) updateBase(took, now int64, undisturbed bool) {
	switch {
	case c.base == 0:
		c.base = took
	case took < c.base/8:
		c.base /= 2
	case took < c.base/2:
		c.base -= c.base / 8
	case undisturbed && took > c.base:
		c.base += c.base/16 + 1
	case undisturbed:
		c.base -= c.base / 16
	default:
		c.baseAge++
		return
	}
	c.baseAt, c.baseAge = now, 0
}
