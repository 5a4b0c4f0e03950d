package segment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A read error doesn't show that data is lost, however long it lasts. Readers get ErrReadFailed and
// try again. They get a CorruptError only for a bad sector that an operator's scrub has confirmed (ADR 6).

const (
	// readFailureNanos is how often a shard logs its read errors, and retries the ranges that a scan could
	// not read. Stats.ReadsFailing lasts twice as long, so that it has no gaps.
	readFailureNanos = 10e9
	// probesMax limits the failed reads in one round of retries. Each can take the device's timeout.
	probesMax = 4
)

// readFailures has the monotonic times that pace a shard's handling of read errors.
type readFailures struct {
	failingUntil, logAt, probeAt int64
	probing                      bool
}

// isDiskError reports whether an error came from the device, unlike a missing file for example.
func isDiskError(err error) bool {
	return errors.Is(err, format.ErrUnreadable) || errors.Is(err, syscall.EIO)
}

// readFailed reports a read error to the operator, and returns the error for the reader.
func (s *environment) readFailed(file string, cause error) error {
	f := &s.readFailures
	if f.failingUntil = s.mono + 2*readFailureNanos; s.mono >= f.logAt {
		f.logAt = s.mono + readFailureNanos
		s.log.Error("a disk read failed; will retry", "file", file, "error", cause)
	}
	return fmt.Errorf("%w %s: %w", ErrReadFailed, file, cause)
}

// confirmBadSectors lets readers skip the unreadable holes that a scrub has found.
func (g *segment) confirmBadSectors(holes []format.Hole) {
	all := slices.Clone(g.badSectors)
	for _, h := range holes {
		if errors.Is(h.Cause, format.ErrUnreadable) {
			all = slices.DeleteFunc(all, func(old format.Hole) bool { return old.Start < h.End && h.Start < old.End })
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b format.Hole) int { return cmp.Compare(a.Start, b.Start) })
	g.badSectors = all
}

// forgetBadSectors forgets the holes among the entries [first, next), which a scrub has read. Readers
// would otherwise skip those intact entries during the next outage.
func (g *segment) forgetBadSectors(first, next core.Index) {
	g.badSectors = slices.DeleteFunc(slices.Clone(g.badSectors), func(h format.Hole) bool {
		return first <= h.IndexFirst && h.IndexFirst < next
	})
}

// badSectorAt returns the confirmed hole that has an offset, or nil.
func (g *segment) badSectorAt(offset core.Offset) *format.Hole {
	for i := range g.badSectors {
		if h := &g.badSectors[i]; h.OffsetFirst <= offset && offset < h.OffsetNext {
			return h
		}
	}
	return nil
}

// avoidBadSectors moves a read past the bad sectors before its offset, and returns the position at which it
// must end to avoid the next one.
func (d *diskRead) avoidBadSectors() (end int64) {
	for i := range d.segment.badSectors {
		switch h := &d.segment.badSectors[i]; {
		case d.read.Next >= h.OffsetNext:
			d.frame = max(d.frame, h.End)
		case d.read.Next < h.OffsetFirst && d.frame < h.Start:
			return min(format.AlignUp(h.Start), d.segment.position)
		}
	}
	return d.segment.position
}

// probe is a retry of a block that a scan could not read.
type probe struct {
	log      *Log
	file     string
	block    *format.BlockError
	readable bool
}

// probes returns the unreadable ranges that are not confirmed as bad sectors. A replica that has
// lost state keeps its ranges until it is repaired.
func (c *scrubber) probes() (list []probe) {
	for _, id := range c.ids {
		l := c.logs.byID[id]
		if l == nil || l.stateLost {
			continue
		}
		for _, d := range l.corruptRanges {
			block, unreadable := errors.AsType[*format.BlockError](d.Cause)
			if g := l.segmentAt(d.Start); unreadable && g != nil && g.path == d.File && g.badSectorAt(d.Start) == nil {
				list = append(list, probe{log: l, file: d.File, block: block})
			}
		}
	}
	return list
}

// retryUnreadable forgets the ranges that have become readable, and scrubs their logs again.
func (c *scrubber) retryUnreadable() {
	f := &c.readFailures
	if !c.sawCorruption || f.probing || c.mono < f.probeAt || c.stopping {
		return
	}
	f.probeAt = c.mono + readFailureNanos
	list := c.probes()
	if f.probing = len(list) > 0; f.probing {
		c.jobs.submit(&funcJob{
			run: func() error {
				runProbes(c.workerFS.scrubbing, list)
				return nil
			},
			done: func(error) { c.probed(list) }})
	}
}

// runProbes runs on a worker.
func runProbes(files core.FS, list []probe) {
	for i, failed := 0, 0; i < len(list) && failed < probesMax; i++ {
		p := &list[i]
		if f, err := files.OpenRead(p.file); err == nil {
			p.readable = format.BlockReadable(f, p.block.Position)
			_ = f.Close()
		}
		if !p.readable {
			failed++
		}
	}
}

func (c *scrubber) probed(list []probe) {
	c.readFailures.probing = false
	for _, p := range list {
		if !p.readable {
			_ = c.readFailed(p.file, p.block)
			continue
		}
		p.log.corruptRanges = slices.DeleteFunc(p.log.corruptRanges, func(d CorruptRange) bool { return errors.Is(d.Cause, p.block) })
		c.requestLog(p.log)
	}
}
