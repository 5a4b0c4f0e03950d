package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// watchedDisk tracks the operations that a disk has accepted and not yet completed.
type watchedDisk struct {
	core.Disk
	pending []*core.DiskOp // oldest first; bounded by the disk's queue
	oldest  uint64         // changes whenever another operation becomes the oldest
}

// Submit passes a chain to the disk.
func (d *watchedDisk) Submit(op *core.DiskOp) bool {
	if !d.Disk.Submit(op) {
		return false
	}
	if len(d.pending) == 0 {
		d.oldest++
	}
	for ; op != nil; op = op.Next {
		d.pending = append(d.pending, op)
	}
	return true
}

// Complete passes a finished disk operation to its owner.
func (s *Store) Complete(op *core.DiskOp) {
	d := s.watched
	if i := slices.Index(d.pending, op); i >= 0 {
		d.pending = slices.Delete(d.pending, i, i+1)
		if i == 0 {
			d.oldest++
		}
	}
	op.Owner.Complete(op)
}

// oldestOperation identifies the oldest operation that the disk has not completed. The kind is 0 if there is none.
// Work that the disk scheduler is holding back doesn't count.
func (d *watchedDisk) oldestOperation() (id uint64, kind core.DiskOpKind) {
	if len(d.pending) > 0 {
		return d.oldest, d.pending[0].Kind
	}
	return 0, 0
}
