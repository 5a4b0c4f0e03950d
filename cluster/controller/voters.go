package controller

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// Members takes the current voters and learners of the metadata group and returns the desired ones,
// in ascending order. During a membership change, the voters argument includes the outgoing voters.
//
// Every node is a member, unless its data directory is being replaced. The group must forget such a
// node before it comes back with an empty log.
func (c *Controller) Members(now int64, m *cluster.Metadata, voters, learners []core.NodeID) (
	vote, learn []core.NodeID) {
	c.members, c.voting = slices.Concat(voters, learners), slices.Clone(voters)
	if m.Node(c.self) == nil {
		// This node is bootstrapping the cluster, and another node has registered before it. Keep
		// the membership as it is. This node must stay the controller, because only it knows which
		// nodes have yet to join.
		return voters, learners
	}
	vote = c.voters(now, m, voters)
	for _, n := range m.Nodes() {
		if !slices.Contains(vote, n.ID) && n.Replacement == [16]byte{} {
			learn = append(learn, n.ID)
		}
	}
	return vote, learn
}

// voters chooses as many metadata voters as the cluster should have. A current voter stays a voter
// unless it is leaving, has been down for long, or shares a rack with another voter when that could
// be avoided.
func (c *Controller) voters(now int64, m *cluster.Metadata, present []core.NodeID) []core.NodeID {
	nodes, desired := m.Nodes(), m.DesiredVoters()
	voters := slices.Clone(present)
	if rest := slices.DeleteFunc(slices.Clone(present), func(id core.NodeID) bool {
		n := m.Node(id)
		return n == nil || n.Replacement != [16]byte{}
	}); len(rest) > 0 {
		voters = rest
	}
	racks := func(rack string) (n int) {
		for _, id := range voters {
			if other := m.Node(id); rack != "" && other != nil && other.Rack == rack {
				n++
			}
		}
		return n
	}
	// A voter is removed only if there is a replacement, or there are too many voters.
	for {
		var next *cluster.Node
		for i := range nodes {
			n := &nodes[i]
			if !slices.Contains(voters, n.ID) && !n.IsLeaving() && c.alive(n.ID) &&
				(next == nil || racks(n.Rack) < racks(next.Rack)) {
				next = n
			}
		}
		gone := slices.IndexFunc(voters, func(id core.NodeID) bool {
			n := m.Node(id)
			return n == nil || n.IsLeaving() || c.deadForLong(id, now)
		})
		// If one rack has at least two more voters than another, a vote moves to the rack with
		// fewer. The crowded rack has several voters, so one of them is not the controller.
		crowded := slices.IndexFunc(voters, func(id core.NodeID) bool {
			n := m.Node(id)
			return next != nil && n != nil && id != c.self && racks(n.Rack) >= racks(next.Rack)+2
		})
		switch {
		case len(voters) > desired && gone < 0:
			gone = c.surplusVoter(voters)
			fallthrough
		case len(voters) > desired, gone >= 0 && next != nil:
			voters = slices.Delete(voters, gone, gone+1)
		case len(voters) < desired && next != nil:
			voters = append(voters, next.ID)
		case crowded >= 0:
			voters[crowded] = next.ID
		default:
			slices.Sort(voters)
			return voters
		}
	}
}

// surplusVoter returns the index of the voter to remove when there are too many. It picks the last
// one in the list, but never this node, which is the leader.
func (c *Controller) surplusVoter(voters []core.NodeID) int {
	if last := len(voters) - 1; voters[last] != c.self {
		return last
	}
	return len(voters) - 2
}

// deadForLong reports whether a node has been down for longer than a restart takes.
func (c *Controller) deadForLong(id core.NodeID, now int64) bool {
	return c.deadFor(id, now, healthyAfter)
}

// deadFor reports whether a node has been down for at least the given time. A new controller starts
// counting at 0.
func (c *Controller) deadFor(id core.NodeID, now int64, least time.Duration) bool {
	return c.dead(id, now) && now-c.startedAt >= int64(least) && !c.peers.contactWithin(id, least)
}
