package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// VotersMax is how many replicas a partition may have.
const VotersMax = 7

// Voters lists the distinct nodes that count toward a quorum, padded with zeros.
type Voters [VotersMax]core.NodeID

// Has reports whether a node is in the set.
func (v *Voters) Has(node core.NodeID) bool {
	return node != 0 && slices.Contains(v[:], node)
}

// Count returns the number of voters.
func (v *Voters) Count() int {
	n := 0
	for n < len(v) && v[n] != 0 {
		n++
	}
	return n
}
