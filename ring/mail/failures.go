package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// Verdict says which nodes are silent. The alias is for shards, which know nothing else of the links.
type Verdict = link.Verdict

// Failures is the output of the node's failure detector. Only the control thread writes it.
type Failures struct {
	// Timeout is the longest time for which this node now lets another be silent, in nanoseconds.
	Timeout atomic.Int64
	// Unsteady is the number of nodes whose timeout is raised because they have been silent repeatedly.
	Unsteady atomic.Int64
	// UnsteadyNode is the lowest ID among those nodes, or 0.
	UnsteadyNode atomic.Int64
	// FalseAlarms counts the times that a silent node has continued.
	FalseAlarms atomic.Uint64

	verdict  atomic.Pointer[Verdict]
	cutLinks atomic.Pointer[[]core.NodeID]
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

// SetCutLinks replaces the list that CutLinks returns.
func (f *Failures) SetCutLinks(nodes []core.NodeID) { f.cutLinks.Store(&nodes) }

// CutLinks returns the nodes that this node has been unable to reach for a while, although a third node hears them
// or their control links work. They are in ascending order, and the caller must not change the list.
func (f *Failures) CutLinks() []core.NodeID { return valueOf(f.cutLinks.Load()) }
