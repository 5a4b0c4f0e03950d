package shard

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file keeps a shard's replicas in order, so that a walk over them can take several turns.

func (s *replicas) insert(r *localReplica) {
	id := r.applied.ID
	s.forget(id)
	if s.byID[id] = r; s.sorted != nil {
		i, _ := s.position(id)
		s.sorted = slices.Insert(s.sorted, i, r)
	}
}

func (s *replicas) forget(id core.PartitionID) {
	delete(s.byID, id)
	if i, found := s.position(id); found {
		s.sorted = slices.Delete(s.sorted, i, i+1)
	}
}

func (s *replicas) position(id core.PartitionID) (int, bool) {
	return slices.BinarySearchFunc(s.sorted, id, func(r *localReplica, id core.PartitionID) int {
		return cmp.Compare(r.applied.ID, id)
	})
}

// walk visits the replicas from the ID *next on until the slice is over, and advances *next. It reports
// whether it has reached the end. A replica is visited again if visit returns false. Replicas may be
// added and removed between two calls.
func (s *replicas) walk(next *core.PartitionID, slice port.TimeSlice, visit func(*localReplica) (done bool)) bool {
	if s.sorted == nil {
		s.sorted = sortedByID(s.byID)
	}
	for i, _ := s.position(*next); i < len(s.sorted); {
		if visit(s.sorted[i]) {
			i++
		}
		if i < len(s.sorted) && slice.Over() {
			*next = s.sorted[i].applied.ID
			return false
		}
	}
	return true
}
