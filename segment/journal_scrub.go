package segment

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
	"github.com/pulsemq/pulsemq/segment/scrub"
)

// Only a startup reads the journal, and it is then too late to repair it. The scrubber therefore reads the blocks
// that a startup needs. If that fails for any reason, the journal recycles the file. That is safe even if the file is
// intact, because recycling writes everything that the file is needed for from memory.

// journalScrub is the scrubber's progress in the journal.
type journalScrub struct {
	journal *journal
	left    []journalCheck // a worker owns the elements while the scrubber is running
	buffer  []byte
}

// journalCheck is a journal file as it was when the scrub began.
type journalCheck struct {
	scrub.JournalFile
	file *journalFile
	err  error
}

// requestJournal starts a scrub of the journal, unless one is in progress. Later writes are left to the next one.
func (c *scrubber) requestJournal() {
	k, j := &c.journal, c.journal.journal
	if len(k.left) > 0 {
		return
	}
	for _, f := range slices.Concat(j.live, j.free) {
		k.left = append(k.left, journalCheck{file: f,
			JournalFile: scrub.JournalFile{Path: f.path, Salt: f.salt, Size: f.zeroed, End: j.writtenEnd(f),
				Lookahead: replay.LookaheadBytes(f.bytes)}})
	}
}

// scrubJournalRange submits the next part of the journal to a worker.
func (c *scrubber) scrubJournalRange() {
	k := &c.journal
	if k.buffer == nil {
		k.buffer = make([]byte, scrub.JournalBufferBytes)
	}
	checks, buffer, bytes := k.left, k.buffer, int64(0)
	c.running = c.ports.Workers.Submit(&funcJob{
		run: func() error {
			for i := 0; i < len(checks) && bytes < scrubRangeBytes; i++ {
				read, err := checks[i].Check(c.workerFS.journalScrubbing, buffer)
				bytes, checks[i].err = bytes+read, err
			}
			return nil
		},
		done: func(error) {
			c.running = false
			c.budget.Spend(bytes)
			c.stats.ScrubBytes += uint64(bytes)
			if k.left = slices.DeleteFunc(checks, c.finishCheck); len(k.left) == 0 {
				k.left, k.buffer = nil, nil
			}
		}})
}

// finishCheck handles the outcome of a file's check, and returns false if it has none yet.
func (c *scrubber) finishCheck(check journalCheck) bool {
	switch f, err := check.file, check.err; {
	case f.salt != check.Salt: // the file has been recycled meanwhile
	case err == nil:
		return check.Finished()
	case errors.Is(err, scrub.ErrJournalCorrupt):
		c.stats.ScrubFiles++
		c.log.Error("a journal file is corrupt; moving its data to another file", "file", f.path, "error", err)
		c.journal.journal.retire(f)
	case errors.Is(err, format.ErrUnreadable):
		c.log.Error("a journal file cannot be read; moving its data to another file", "file", f.path, "error", err)
		c.journal.journal.retire(f)
	default:
		c.log.Warn("the scrubber cannot open a journal file", "file", f.path, "error", err)
	}
	return true
}

// writtenEnd returns the position in a file up to which its groups have been written.
func (j *journal) writtenEnd(f *journalFile) int64 {
	switch {
	case f != j.current:
		return max(f.end, format.FileHeaderBytes)
	case len(j.inFlightGroups) > 0:
		return j.inFlightGroups[0].write.Offset
	case j.stalled != nil:
		return j.stalled.write.Offset
	}
	return j.position
}

// retire has a file recycled and prepared again, so that no startup needs its present contents.
func (j *journal) retire(f *journalFile) {
	f.faulty = true
	if i := slices.Index(j.free, f); i >= 0 {
		j.free = slices.Delete(j.free, i, i+1)
		j.rollWanted = j.rollWanted && len(j.free) > 0 // the current file may still have room
		j.preparer.add(f)
	}
}

// leaveFaultyFile makes the journal continue in another file if the current one has been retired. It waits until
// the file has a group, because a checkpoint identifies the oldest needed file by its first group.
func (j *journal) leaveFaultyFile() {
	if j.current.faulty && j.current.first != 0 && len(j.free) > 0 && !j.pinned && !j.stopping {
		j.rollWanted = true
	}
}
