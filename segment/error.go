package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

var (
	// ErrStoreBusy reports that one of the store's bounded queues is full. Retry in a later turn.
	ErrStoreBusy = errors.New("storage: queues are full, try again")
	// ErrLogFailed reports a partition whose write or fsync failed and that has not yet rolled back
	// to its durable point. It is retriable.
	ErrLogFailed = errors.New("storage: a write to this partition failed")
	// ErrLogDropped reports a partition that was deleted.
	ErrLogDropped = errors.New("storage: the partition was deleted")
	// ErrFramesUnavailable reports entries that were lost to retention, compaction or corruption.
	ErrFramesUnavailable = errors.New("storage: these entries are no longer in the log")
	// ErrReadFailed reports that the disk returned an error instead of data. The data may be intact, so
	// the reader must try again instead of skipping it.
	ErrReadFailed = errors.New("the disk failed to read")
	// ErrCopyCancelled reports a copy that was canceled before it replaced its log.
	ErrCopyCancelled = errors.New("storage: the copy was canceled")
	// ErrNotLeader reports a local append to a replicated log that is not the leader.
	ErrNotLeader = errors.New("storage: another replica leads this partition")
	// ErrStoreStopping reports an append after Stop.
	ErrStoreStopping = errors.New("storage: stopping")
	// ErrEntryTooLarge reports an entry that does not fit its slab with headroom and padding.
	ErrEntryTooLarge = errors.New("storage: batch too large")
	// ErrStateMissing reports a partition that has no usable state file and no longer has its first
	// frame. The partition stays unavailable instead of starting empty.
	ErrStateMissing = errors.New("storage: no usable .state file, and the start of the log has been deleted")
	// ErrFramesInconsistent reports frames with valid checksums that cannot belong to the same log.
	ErrFramesInconsistent = errors.New("storage: the log entries are inconsistent")
	// ErrTermsExhausted reports a partition whose files contain the highest possible term or
	// generation. No broker can have written them.
	ErrTermsExhausted = errors.New("storage: the log's term or generation number is at its maximum")
	// ErrJournalFailed reports a failed journal write or fsync. The process must exit.
	ErrJournalFailed = errors.New("journal: write or sync failed")
)

// CorruptError reports records that the disk has lost. Records before Start and at or after Next
// remain readable.
type CorruptError struct {
	Start core.Offset
	Next  core.Offset // half open: [Start, Next)
	Cause error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("offsets [%d, %d) are corrupt: %v", e.Start, e.Next, e.Cause)
}

// Unwrap returns the cause.
func (e *CorruptError) Unwrap() error { return e.Cause }

// RangeError reports a read outside [Start, End).
type RangeError struct {
	Offset, Start, End core.Offset
}

func (e *RangeError) Error() string {
	return fmt.Sprintf("offset %d is out of range: the log holds [%d, %d)", e.Offset, e.Start,
		e.End)
}
