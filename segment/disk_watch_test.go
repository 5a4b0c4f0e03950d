package segment

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

type ignoringOwner struct{}

func (ignoringOwner) Complete(*core.DiskOp) {}

// A new ID for the same operation would hide a hang. An old ID for another one would make a busy disk look hung.
func TestOldestOperationKeepsItsIDUntilItCompletes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	s := &Store{environment: &environment{watched: &watchedDisk{Disk: &nullDisk{}}}}
	var pending []*core.DiskOp
	ids, ops := map[*core.DiskOp]uint64{}, map[uint64]*core.DiskOp{}
	for step := range 5000 {
		if len(pending) == 0 || random.IntN(4) == 0 {
			last := &core.DiskOp{Kind: core.DiskSyncDir, Owner: ignoringOwner{}}
			first := &core.DiskOp{Kind: core.DiskRead, Owner: ignoringOwner{}, Next: last}
			s.watched.Submit(first)
			pending = append(pending, first, last)
		} else {
			i := random.IntN(len(pending))
			s.Complete(pending[i])
			pending = slices.Delete(pending, i, i+1)
		}
		id, kind := s.watched.oldestOperation()
		if len(pending) == 0 {
			if kind != 0 {
				t.Fatalf("step %d: an idle disk has a pending %v", step, kind)
			}
			continue
		}
		oldest := pending[0]
		if ids[oldest] == 0 && ops[id] == nil {
			ids[oldest], ops[id] = id, oldest
		}
		if ids[oldest] != id || kind != oldest.Kind {
			t.Fatalf("step %d: got %v with ID %d, want %v with its own ID", step, kind, id, oldest.Kind)
		}
	}
}
