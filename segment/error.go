package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

var (
	// ErrStoreBusy reports that a bounded queue of the store is full: try again at a later turn.
	ErrStoreBusy = errors.New("storage: queues are full, try again")
	// ErrLogFailed reports a partition that lost a write or a sync and has not yet
	// returned to its durable point. It is retriable.
	ErrLogFailed = errors.New("storage: a write to this partition failed")
	// ErrLogDropped reports a partition that was deleted.
	ErrLogDropped = errors.New("storage: the partition was deleted")
	// ErrFramesGone reports entries that retention, compaction or damage has taken.
	ErrFramesGone = errors.New("storage: these entries are no longer in the log")
	// ErrCopyCancelled reports a copy that was given up before it took the place of its log.
	ErrCopyCancelled = errors.New("storage: the copy was canceled")
	// ErrLogFollows reports an append of its own to a replicated log that leads no epoch.
	ErrLogFollows = errors.New("storage: another replica leads this partition")
	// ErrStoreStopping reports an append after Stop.
	ErrStoreStopping = errors.New("storage: stopping")
	// ErrEntryTooLarge reports an entry that fits no slab with its room and padding.
	ErrEntryTooLarge = errors.New("storage: batch too large")
	// ErrStateMissing reports a partition without a usable state whose log does not
	// reach back to its first frame: it refuses service instead of starting empty.
	ErrStateMissing = errors.New("storage: no usable .state file, and the start of the log has been deleted")
	// ErrFrameNonsense reports frames with good checksums that cannot be of one log.
	ErrFrameNonsense = errors.New("storage: inconsistent frames")
	// ErrTermsSpent reports a partition whose files name a term or generation behind which
	// none is left: they are not what any broker wrote.
	ErrTermsSpent = errors.New("storage: term or generation numbers are exhausted")
	// ErrJournalFailed reports a journal write or sync that failed: the process must end.
	ErrJournalFailed = errors.New("journal: write or sync failed")
)

// CorruptError reports records that the disk does not hold any more. What lies
// before Start and from Next on stays readable.
type CorruptError struct {
	Start core.Offset
	Next  core.Offset // half open: [Start, Next)
	Cause error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("offsets [%d, %d) are corrupt: %v", e.Start, e.Next, e.Cause)
}

// Unwrap gives the cause.
func (e *CorruptError) Unwrap() error { return e.Cause }

// RangeError reports a read outside [Start, End).
type RangeError struct {
	Offset, Start, End core.Offset
}

func (e *RangeError) Error() string {
	return fmt.Sprintf("offset %d is out of range: the log holds [%d, %d)", e.Offset, e.Start,
		e.End)
}
