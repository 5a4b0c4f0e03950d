package segment

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// A read error doesn't show that data is lost, however long it lasts. Readers get ErrReadFailed and
// try again. They get a CorruptError only for a confirmed loss (sector_check.go, corruption_check.go).

const (
	// readFailureNanos is how often a shard logs its read errors, and retries the ranges that a scan could
	// not read. Stats.ReadsFailing lasts twice as long, so that it has no gaps.
	readFailureNanos = 10e9
	// probesMax limits the failed reads in one round of retries. Each can take the device's timeout.
	probesMax = 4
)

// readFailures is the state of a shard's handling of read errors. Its times are monotonic.
type readFailures struct {
	failingUntil, logAt, probeAt int64
	probing                      bool

	sectors  suspect.Table[*segment] // the segments with read errors that are not explained yet
	checkAt  int64                   // delays all their checks during an outage
	checking bool

	indexes    suspect.Table[*segment] // the segments whose index may have been built from wrong bytes
	corruption corruptionCheck
}

// isDiskError reports whether an error came from the device, unlike a missing file for example.
func isDiskError(err error) bool {
	return errors.Is(err, format.ErrUnreadable) || errors.Is(err, syscall.EIO)
}

// isReadError is like isDiskError, but is false for the missing end of a truncated file.
func isReadError(err error) bool {
	return errors.As(err, new(*format.BlockError)) || errors.Is(err, syscall.EIO)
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

// probe is a retry of a block that a scan could not read.
type probe struct {
	segment   *segment
	file      string
	block     *format.BlockError
	confirmed bool // as a bad sector
	readable  bool
}

// probes returns the unreadable ranges. The bad sectors come last, because they are the least likely to
// recover. A replica that has lost state keeps its ranges until it is repaired.
func (c *scrubber) probes() []probe {
	var others, confirmed []probe
	for _, id := range c.ids {
		l := c.logs.byID[id]
		if l == nil || l.stateLost {
			continue
		}
		for _, d := range l.corruptRanges {
			block, unreadable := errors.AsType[*format.BlockError](d.Cause)
			switch g := l.segmentAt(d.Start); {
			case !unreadable || g == nil || g.path != d.File:
			case holeAt(g.badSectors.Holes(), d.Start) == nil:
				others = append(others, probe{segment: g, file: d.File, block: block})
			default:
				confirmed = append(confirmed, probe{segment: g, file: d.File, block: block, confirmed: true})
			}
		}
	}
	return append(others, confirmed...)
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
		switch g, l := p.segment, p.segment.log; {
		case p.readable:
			l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d CorruptRange) bool { return errors.Is(d.Cause, p.block) })
			g.badSectors = g.badSectors.Without(func(h format.Hole) bool {
				return h.Contains(p.block.Position)
			})
			if g.indexProvisional() && g.indexJob == nil {
				c.indexes.drop(g)
			}
			c.requestLog(l)
		case !p.confirmed:
			_ = c.readFailed(p.file, p.block)
		}
	}
}
