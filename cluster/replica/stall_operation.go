package replica

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// OperationStall detects a disk operation of any kind that hangs, on a single broker or in a cluster. No entry
// has to wait for it: a store that can't create a segment rejects appends instead.
//
// An operation counts only while it is the oldest one, so a long queue in front of a working disk is not a stall.
type OperationStall struct {
	checkAt        int64 // monotonic
	shard, workers repeatedWait
}

// repeatedWait counts the checks that have found the same operation waiting again.
type repeatedWait struct {
	id     uint64
	checks int
}

func (w *repeatedWait) check(id uint64, waiting bool) {
	if w.checks++; !waiting || id != w.id {
		w.id, w.checks = id, 0
	}
}

// Stalled reports whether an operation has been waiting for too long.
func (s *OperationStall) Stalled() bool {
	return max(s.shard.checks, s.workers.checks) >= stuckChecksMin
}

// Tick runs the periodic check if it is due. If a stall has begun, it returns the kind of the operation.
func (s *OperationStall) Tick(store *segment.Store, now int64) (hung core.DiskOpKind, began bool) {
	if now < s.checkAt {
		return 0, false
	}
	s.checkAt = now + ticksPerCheck*int64(TickInterval)
	wasStalled := s.Stalled()
	id, hung := store.OldestOperation()
	s.shard.check(id, hung != 0)
	if s.workers.check(store.WorkerReads()); s.workers.checks > s.shard.checks {
		hung = core.DiskRead
	}
	return hung, s.Stalled() && !wasStalled
}
