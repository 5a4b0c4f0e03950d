package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file loads a recovered log's journal-only frames and sets its final offsets and indexes.

var errRecoveryMemory = errors.New("not enough memory to recover a log entry from the journal")

// loadTail reads the frames that exist only in the journal into memory. Like newly appended frames,
// they are written to the segment later, or immediately if they exceed Options.FlushBytes.
func (r *recovery) loadTail() error {
	s, l := r.store, r.log
	source := &s.replay.source
	defer source.Segments.Close()
	rest := r.accepted
	if hole := r.findHole(); hole >= 0 {
		// Only the frames that were in the segment are sure to fit its limits.
		n := len(rest)
		for rest[n-1].segment == nil {
			n--
		}
		if err := r.rewrite(source, rest[hole:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	end, index := l.end, l.index
	for i := range rest {
		f := &rest[i]
		if f.segment != nil {
			continue
		}
		if f.Index <= l.sealed.Index {
			// The segment lost this frame, but already has later ones.
			r.recordLost(f.Index, f.Index+1, f.Base, f.Next())
			continue
		}
		_, raw, err := source.Frame(&f.Frame, f.path())
		if err != nil {
			return err
		}
		l.index, l.end = f.Index-1, f.Base
		c := s.tails.chunk(l, len(raw))
		if c == nil {
			if err := s.flushNow(l); err != nil {
				return err
			}
			if c = s.tails.chunk(l, len(raw)); c == nil {
				return fmt.Errorf("%w (%d bytes)", errRecoveryMemory, len(raw))
			}
		}
		at := c.used
		copy(c.slab.Bytes[at:], raw)
		if c.empty() {
			c.firstIndex, c.base = f.Index, f.Base
		}
		c.addPoint(f.Base, at)
		c.ranges += format.CountAborted(f.Kind, raw[format.FrameHeaderBytes:])
		c.maxTimestamp = max(c.maxTimestamp, f.maxTimestamp)
		c.used, c.lastIndex, c.next = at+len(raw), f.Index, f.Next()
		l.index, l.end = f.Index, f.Next()
		if l.dirtyBytes+int64(c.used-c.start) >= s.options.FlushBytes {
			if err := s.flushNow(l); err != nil && !errors.Is(err, core.ErrDiskFull) {
				return err
			}
		}
	}
	l.end, l.index = end, index
	return nil
}

// finish sets the log's written and durable points, and starts a new generation if the log is
// replicated or the last shutdown was unclean.
func (r *recovery) finish() error {
	s, l := r.store, r.log
	l.placed = l.index
	l.written, l.durable = l.end, l.end
	l.writtenIndex, l.durableIndex = l.index, l.index
	if l.start > r.loggedStart { // a checkpoint doesn't say what moved the start
		l.trimmed = l.start
	}
	l.start, l.trimmed, l.knownTrim = min(l.start, l.end), min(l.trimmed, l.end), min(l.knownTrim, l.end)
	l.term = max(l.term, r.journal.Checkpoint.Term, 1)
	l.generation = max(l.generation, 1)
	l.generationStart = 1
	for _, g := range r.journal.Generations {
		l.term = max(l.term, g.Term)
		if g.Generation >= l.generation {
			l.generation, l.generationStart = g.Generation, g.Start
		}
	}
	if l.replica != nil {
		if err := r.finishReplica(); err != nil {
			return err
		}
	} else if !s.replay.Clean && (l.index > 0 || len(r.journal.Generations) > 0) {
		if l.term >= core.TermMax || l.generation == ^core.Generation(0) {
			return fmt.Errorf("%w: the log's term is %d (the limit is %d), and its generation is %d", ErrTermsExhausted, l.term,
				core.TermMax, l.generation)
		}
		l.generation++
		l.generationStart = l.index + 1
		s.ports.Replicas.Reopened(s, l)
	} else if l.index == 0 {
		s.SetTerm(l, l.term)
	}
	s.journal.restoreUsage(l, r.journal)
	if r.durableNextIndex < l.index {
		s.logs.markLater(l)
	}
	if l.chunks.len() > 0 || len(l.segments) > 0 {
		s.logs.activate(l)
	}
	return nil
}
