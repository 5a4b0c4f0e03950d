package replay

import (
	"fmt"
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// An unreadable group looks like a torn one. Replay would truncate and overwrite it, although it may have been
// acknowledged and the next startup may be able to read it. Startup therefore continues only if the readable
// blocks show that the others have no needed group (ADR 4).

// failedRead is a range [start, end) of a journal file that has an unreadable block.
type failedRead struct {
	start, end int64
	err        error
}

// recordFailure notes that a range of the file could not be read.
func (f *File) recordFailure(start, end int64, err error) {
	f.failedReads = append(f.failedReads, failedRead{start, end, fmt.Errorf("%s: %w", f.Path, err)})
}

// checkReadable returns an error if an unreadable block could be needed.
func (r *Journal) checkReadable() error {
	for _, f := range r.Files {
		for _, read := range f.failedReads {
			if f.mayNeed(read, r.floor) {
				return unreadableError(read.err)
			}
		}
	}
	return nil
}

// LookaheadBytes returns how much must be readable after the last group of a journal file of some size. Groups have
// no gaps between them, but one with a corrupt header looks like free space. The result therefore covers the largest
// group and the header of its successor.
func LookaheadBytes(fileBytes int64) int64 { return GroupBytesMax(fileBytes) + core.DiskAlignment }

// mayNeed reports whether replay could depend on a range of the file.
func (f *File) mayNeed(read failedRead, floor uint64) bool {
	if f.Bad != nil {
		return true // without the header's salt, the groups that were found may be from the file's previous use
	}
	end, newest := int64(format.FileHeaderBytes), uint64(0)
	for i := range f.Groups {
		end, newest = max(end, f.Groups[i].End()), max(newest, f.Groups[i].Sequence)
	}
	if read.start >= end+LookaheadBytes(f.Listed.Bytes) {
		return false
	}
	recycled := newest < floor
	return !recycled || read.end > end
}

// skipUnreadable lets startup continue without the blocks that checkReadable has passed. It is called once the
// groups have been accepted.
func (r *Journal) skipUnreadable(log *slog.Logger) error {
	for _, f := range r.Files {
		if len(f.failedReads) == 0 {
			continue
		}
		cause := f.failedReads[0].err
		if r.Corruptions > 0 { // a corrupt group can look like the end of its file
			return unreadableError(cause)
		}
		// A power cut may have left unsynced groups there. New groups must not reuse their sequence numbers.
		r.Sequence += uint64(f.Size / core.DiskAlignment)
		log.Warn("an unused part of the journal cannot be read; nothing is lost", "file", f.Path, "error", cause)
	}
	return nil
}

// unreadableError tells the operator what to do about a read error in the journal.
func unreadableError(cause error) error {
	return fmt.Errorf("the journal holds acknowledged records and cannot be read; restart the broker, and if that does not help, rebuild the node from its replicas (pulsectl cluster replace), or copy the data directory to a healthy disk if it has the only replica of a partition: %w",
		cause)
}
