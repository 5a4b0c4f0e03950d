package world

import "slices"

// CutLink cuts one link for the rest of the run: Heal doesn't repair it. Consecutive seeds cover every pair of
// nodes, in both directions and in each one alone.
func (w *World) CutLink() {
	var choices [][][2]*Node
	for i, a := range w.Nodes {
		for _, b := range w.Nodes[i+1:] {
			choices = append(choices, [][2]*Node{{a, b}, {b, a}}, [][2]*Node{{a, b}}, [][2]*Node{{b, a}})
		}
	}
	w.Network.severed = choices[w.Seed%uint64(len(choices))]
	for _, way := range w.Network.severed {
		w.Note("cut permanently", int64(way[0].ID), int64(way[1].ID))
		w.Count(CountCuts)
	}
}

// HasCutLink reports whether CutLink was called. Some replicas then never catch up, and the cluster may not
// survive another failure.
func (w *World) HasCutLink() bool { return w.Network.severed != nil }

// EndsCutLink reports whether the node is at either end of the link that CutLink has cut.
func (n *Node) EndsCutLink() bool {
	return n.World.HasCutLink() && slices.Contains(n.World.Network.severed[0][:], n)
}

// MissesMetadata reports whether the link that CutLink has cut is the node's link to the controller.
func (n *Node) MissesMetadata() bool {
	return n.EndsCutLink() && n.State == NodeUp && n.Step.Views.Stale() != ""
}

// TreatsAsDown reports whether a node keeps its clients away from another.
func (n *Node) TreatsAsDown(other *Node) bool { return n.members.Unreachable(other.ID) }
