package world

// BlackHole silently drops some of the packets that one node sends to another. A connection hangs at its first
// dropped packet, because TCP sends the same packet again.
type BlackHole struct {
	// BytesMax is the size of the largest packet that passes.
	BytesMax int
	// SparesControl is set if only replication connections are affected.
	SparesControl bool
}

// Swallow puts a black hole on one direction between two nodes for a while.
func (w *World) Swallow(from, to *Node, hole BlackHole, lasts int64) {
	if w.Network.holes == nil {
		w.Network.holes = map[[2]*Node]*BlackHole{}
	}
	way, holes := [2]*Node{from, to}, w.Network.holes // healing drops the map
	w.Note("black hole, for ms", int64(from.ID), int64(to.ID), lasts/1e6)
	holes[way] = &hole
	w.After(lasts, func() {
		if holes[way] == &hole {
			delete(holes, way)
		}
	})
}

// ForgetFlows makes the node's replication connections hang, as a NAT does that has lost its state. New
// connections work.
func (n *Node) ForgetFlows() {
	for _, s := range n.Sockets {
		s.forgotten, s.Other.forgotten = !s.control, !s.control
	}
}

// swallowed reports whether the socket's next packet is dropped.
func (s *socket) swallowed() bool {
	w := s.Node.World
	hole := w.Network.holes[[2]*Node{s.Node, s.Other.Node}]
	if s.forgotten || hole != nil && len(s.out)-s.arrived > hole.BytesMax && !(s.control && hole.SparesControl) {
		w.Count(CountSwallowed)
		return true
	}
	return false
}
