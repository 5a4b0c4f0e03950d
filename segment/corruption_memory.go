package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
)

// The scrubber saves the corrupt ranges, so that the data does not look healthy after a restart. The
// next process only lists them: the operator may have restored the files in between, so reads and
// repairs do not rely on them. It scrubs those logs first, and its findings then replace the list.

const (
	// savedRangesMax limits the ranges saved for one log. One is enough to have it scrubbed.
	savedRangesMax = 16
	// corruptionSaveNanos is how often the list is compared with the file. New ranges don't wait.
	corruptionSaveNanos = 1e9
	// rescanNanos is the delay before a log with saved ranges is scrubbed again, after its scrub has failed.
	rescanNanos = 60e9
)

var errFoundEarlier = errors.New("found before the last restart; the partition is being scrubbed again")

// savedCorruption is the state of a shard's file of corrupt ranges.
type savedCorruption struct {
	body      []byte // the file's contents
	found     uint64 // Stats.Corruptions at checkedAt
	checkedAt int64  // monotonic
	busy      bool   // the file is being written, or has not been read yet
	rescanAt  int64  // monotonic; when the logs with unchecked ranges are scrubbed again, or 0
	// leaving has the dropped logs whose segments are not in quarantine yet. After a crash, their ranges make startup
	// quarantine their directories.
	leaving []*Log
}

// ListedCorruption returns the corrupt ranges to show to an operator, in ascending order: those of
// CorruptRanges except for outages, and those from before a restart that have not been checked again. The caller must
// not modify the result.
func (l *Log) ListedCorruption() []CorruptRange {
	all := l.corruptRanges
	if isOutage := func(d CorruptRange) bool { return d.outage }; slices.ContainsFunc(all, isOutage) {
		all = slices.DeleteFunc(slices.Clone(all), isOutage)
	}
	for _, d := range l.scrub.remembered {
		at := 0
		for at < len(all) && all[at].Next <= d.Start {
			at++
		}
		if d.Next > l.start && (at == len(all) || all[at].Start >= d.Next) {
			all = slices.Insert(slices.Clone(all), at, d)
		}
	}
	return all
}

// loadCorruption restores the list that the previous process saved. If the file can't be read, a job retries,
// and nothing overwrites it meanwhile.
func (c *scrubber) loadCorruption() {
	var body []byte
	job := &funcJob{run: func() (err error) {
		body, err = c.dataDir.LoadCorruption(c.shard)
		return err
	}}
	job.done = func(err error) {
		if c.saved.busy = err != nil; c.saved.busy {
			c.jobs.retry(job)
		} else {
			c.remember(body)
		}
	}
	if job.Run(); job.err != nil {
		c.log.Warn("cannot read the list of corrupt offsets; will retry", "error", job.err)
	}
	job.Done()
}

// remember lists the ranges of a saved list, and has their logs scrubbed.
func (c *scrubber) remember(body []byte) {
	c.saved.body = body
	for b := range slices.Chunk(c.saved.body, datadir.CorruptRangeBytes) {
		at := func(i int) uint64 { return binary.BigEndian.Uint64(b[i:]) }
		l := c.logs.byID[core.PartitionID(at(0))]
		d := CorruptRange{Start: core.Offset(at(8)), Next: core.Offset(at(16)), FoundAt: int64(at(24)),
			Cause: errFoundEarlier}
		if l == nil || d.Start >= d.Next {
			continue
		}
		l.scrub.remembered = append(l.scrub.remembered, d)
		c.requestLog(l)
	}
}

// rescanLater schedules another scrub if a log still has ranges from before the restart. Until they are checked, the
// replica can't tell its leader which offsets it has lost, so uploads and moves wait.
func (c *scrubber) rescanLater(l *Log) {
	if len(l.scrub.remembered) > 0 && c.saved.rescanAt == 0 {
		c.saved.rescanAt = c.mono + rescanNanos
	}
}

// rescanRemembered requests those scrubs when they are due.
func (c *scrubber) rescanRemembered() {
	if c.saved.rescanAt == 0 || c.mono < c.saved.rescanAt {
		return
	}
	c.saved.rescanAt = 0
	for _, id := range c.ids {
		if l := c.logs.byID[id]; l != nil && len(l.scrub.remembered) > 0 {
			c.requestLog(l)
		}
	}
}

// saveCorruption rewrites the file if the list has changed.
func (c *scrubber) saveCorruption() {
	s := &c.saved
	if !c.logs.sawCorruption && len(s.body) == 0 || s.busy || c.full || c.stopping ||
		s.found == c.stats.Corruptions && c.mono-s.checkedAt < corruptionSaveNanos {
		return
	}
	s.found, s.checkedAt = c.stats.Corruptions, c.mono
	var b []byte
	for _, id := range c.ids {
		if l := c.logs.byID[id]; l != nil {
			b = appendCorruption(b, l)
		}
	}
	for _, l := range s.leaving {
		b = appendCorruption(b, l)
	}
	if bytes.Equal(b, s.body) {
		return
	}
	s.busy = true
	c.jobs.submit(&funcJob{
		run: func() error { return c.dataDir.SaveCorruption(c.shard, b) },
		done: func(err error) {
			if s.busy = false; err != nil {
				c.log.Debug("cannot save the list of corrupt offsets; retrying", "error", err)
				return
			}
			s.body = b
		}})
}

// appendCorruption appends the ranges in which a log has lost records.
func appendCorruption(b []byte, l *Log) []byte {
	n := 0
	for _, d := range l.ListedCorruption() {
		if d.Start < d.Next && n < savedRangesMax {
			n++
			b = binary.BigEndian.AppendUint64(b, uint64(l.id.Partition))
			b = binary.BigEndian.AppendUint64(b, uint64(d.Start))
			b = binary.BigEndian.AppendUint64(b, uint64(d.Next))
			b = binary.BigEndian.AppendUint64(b, uint64(d.FoundAt))
		}
	}
	return b
}
