package port

// Placement identifies the shards that a node's partitions were on during some time. Results of different shards cover
// each partition exactly once if they have the same Placement, and it is Settled.
type Placement uint64

// Settled reports whether no partition was moving.
func (p Placement) Settled() bool { return p%2 == 0 }

// Placement returns the current placement.
func (s *Shard) Placement() Placement {
	if s.Ports.Shards == nil {
		return 0
	}
	return Placement(s.Ports.Shards.Version())
}

// PlacementSince returns the placement during the time since an earlier call of Placement.
func (s *Shard) PlacementSince(began Placement) Placement {
	if s.Placement() != began {
		return began | 1
	}
	return began
}
