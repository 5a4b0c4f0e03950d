package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/cluster/link"
)

// Verdict says which nodes are silent. The alias is for shards, which know nothing else of the links.
type Verdict = link.Verdict

// Failures is the output of the node's failure detector. Only the control thread writes it.
type Failures struct {
	// Timeout is the longest time for which this node now lets another be silent, in nanoseconds.
	Timeout atomic.Int64
	// Unsteady is the number of nodes whose timeout is raised because they have been silent repeatedly.
	Unsteady atomic.Int64
	// FalseAlarms counts the times that a silent node has continued.
	FalseAlarms atomic.Uint64

	verdict atomic.Pointer[Verdict]
}

// noFailures is the verdict until the detector has one.
var noFailures Verdict

// SetVerdict replaces the verdict. The caller then wakes the shards.
func (f *Failures) SetVerdict(v *Verdict) { f.verdict.Store(v) }

// Verdict returns the newest verdict, which is never nil. The pointer changes only with the verdict.
func (f *Failures) Verdict() *Verdict {
	if v := f.verdict.Load(); v != nil {
		return v
	}
	return &noFailures
}
