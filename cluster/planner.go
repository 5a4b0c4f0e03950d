package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Conditions are the inputs to planning that are not in the metadata.
type Conditions struct {
	// Fit reports whether a node can be given work.
	Fit func(core.NodeID) bool
	// Avoid reports whether a fit node should not lead. It may be nil.
	Avoid func(core.NodeID) bool
	Usage Usage
	// Weights are the loads to balance. If they are nil, they are derived from Usage.
	Weights Weights
	// Proposed and Recent come from Rules. Only Place uses them.
	Proposed []Placement
	Recent   *RecentLoad
	// reported has the placement that Usage describes. Only a forecast sets it.
	reported *Metadata
}

// Snapshot returns a copy that another thread may use.
func (c Conditions) Snapshot(m *Metadata) Conditions {
	fit, avoid := map[core.NodeID]bool{}, map[core.NodeID]bool{}
	for _, n := range m.nodes {
		fit[n.ID], avoid[n.ID] = c.Fit(n.ID), c.Avoid != nil && c.Avoid(n.ID)
	}
	return Conditions{Usage: maps.Clone(c.Usage), Weights: c.Weights,
		Fit:   func(id core.NodeID) bool { return fit[id] },
		Avoid: func(id core.NodeID) bool { return avoid[id] }}
}

// planner places replicas and leaders for new topics, drains, rebuilds and balancing. It uses only the
// metadata and the Conditions, so a dry run shows what the controller will do, and a new controller
// resumes where the previous one stopped. See ADR 15.
type planner struct {
	m *Metadata
	Conditions
	Outlook
	nodes    []candidate // in the order of Metadata.nodes
	order    []int       // indexes into nodes; the first wins a tie
	spread   spread
	measured bool
	moved    map[core.PartitionID]int // indexes into Moves

	leaderRacks string // of the topic whose replicas are being chosen
}

// candidate is a node as it will be after the moves so far.
type candidate struct {
	Node
	capacity
	available bool // it is fit, and not leaving
	mayLead   bool // it is available, and there is no reason to keep leaders off it
	yields    bool // it is draining or barred from leading
	blocked   bool // a balancing move to it is listed as blocked

	// Only Place sets these.
	added    int  // replicas of the new partitions
	proposed int  // replicas in Conditions.Proposed
	crowded  bool // it has much more load than the others, or little disk space

	queueLeaders int // see RecentLoad
}

func (m *Metadata) planner(c Conditions) *planner {
	p := &planner{m: m, Conditions: c, moved: map[core.PartitionID]int{}, spread: spread{nodes: make([]load, len(m.nodes))}}
	barred := m.BarredFromLeading()
	for at, n := range m.nodes {
		available, yields := !n.IsLeaving() && c.Fit(n.ID), n.Draining || slices.Contains(barred, n.ID)
		p.order = append(p.order, at)
		p.nodes = append(p.nodes, candidate{Node: n, capacity: newCapacity(c.Usage, &n), available: available,
			yields: yields, mayLead: available && !yields && (c.Avoid == nil || !c.Avoid(n.ID))})
	}
	return p
}

// asReported returns the assignment that Usage describes. It differs from a only in a forecast.
func (p *planner) asReported(id core.PartitionID, a *LeaderAssignment) *LeaderAssignment {
	if p.reported == nil {
		return a
	}
	reported, _ := p.reported.LeaderAssignment(id)
	return &reported
}

// usage returns a partition's size and traffic. Its size is that of its largest replica. Reads are
// summed, because a former leader's rate fades as the new one's grows.
func (p *planner) usage(id core.PartitionID, a *LeaderAssignment) ReplicaUsage {
	a = p.asReported(id, a)
	var leader, most ReplicaUsage
	for _, node := range a.Voters {
		at, known := p.m.nodeAt(node)
		if !known {
			continue
		}
		r := p.nodes[at].replica(id)
		if node == a.Leader {
			leader = r
		} else if !p.Fit(node) {
			continue
		}
		most = ReplicaUsage{id, max(most.Bytes, r.Bytes), max(most.Memory, r.Memory), max(most.WriteRate, r.WriteRate),
			most.ReadRate + min(r.ReadRate, ^most.ReadRate)}
	}
	most.WriteRate = cmp.Or(leader.WriteRate, most.WriteRate) // a follower may be catching up
	return most
}

// reserveRunning takes the space for the copies that are in progress. Unlike measure, it doesn't visit
// every partition.
func (p *planner) reserveRunning() {
	for id := range p.m.moving.all {
		a, _ := p.m.LeaderAssignment(id)
		p.reserve(id, &a)
	}
}

func (p *planner) reserve(id core.PartitionID, a *LeaderAssignment) {
	r, existing := p.usage(id, a), p.asReported(id, a).Voters
	for _, node := range a.planned() {
		p.nodes[p.at(node)].reserve(r, !slices.Contains(existing, node))
	}
}

// measure computes each node's load and free space for the time when all its planned replicas are
// complete. It must be called before the first move is added.
func (p *planner) measure() {
	if p.measured || len(p.Usage) == 0 {
		return
	}
	if p.measured = true; p.Weights == nil {
		p.Weights = p.m.Weigh(p.Conditions)
	}
	p.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
		p.reserve(id, a)
		weight := p.Weights[id]
		p.spread.nodes[p.at(a.Leader)].add(weight.ofLeader(), 1)
		for _, node := range a.planned() {
			p.spread.nodes[p.at(node)].add(weight.ofReplica(), 1)
		}
		return true
	})
	p.spread.setMean(func(at int) bool { return p.nodes[at].available })
}

// accepts reports whether a node can take a new replica.
func (n *candidate) accepts(r ReplicaUsage, why urgency) bool {
	return n.available && n.acceptsReplica() && n.fits(r, why)
}

func isAvailable(n *candidate) bool { return n.available }

// choose extends a partition's existing replicas (the have argument) with eligible nodes until there
// are enough. It returns the indexes of all the chosen nodes.
func (p *planner) choose(have []int, replicas int, weight load, eligible func(*candidate) bool) []int {
	if len(have) >= replicas {
		return have
	}
	chosen := append(make([]int, 0, replicas), have...)
	for len(chosen) < replicas {
		best := -1
		for _, at := range p.order {
			if n := &p.nodes[at]; n.Replicas < n.replicasMax() && !slices.Contains(chosen, at) && eligible(n) &&
				(best < 0 || p.better(chosen, weight, at, best)) {
				best = at
			}
		}
		if best < 0 {
			break
		}
		chosen = append(chosen, best)
	}
	return chosen
}

// better reports whether one node is a better place for a partition's next replica than another.
func (p *planner) better(chosen []int, weight load, at, than int) bool {
	a, b := &p.nodes[at], &p.nodes[than]
	if taken := p.rackTaken(chosen, than); taken != p.rackTaken(chosen, at) {
		return taken
	}
	switch {
	case a.mayLead != b.mayLead && !p.anyMayLead(chosen):
		return a.mayLead
	case a.inRacks(p.leaderRacks) != b.inRacks(p.leaderRacks) && p.preference(p.leaderRacks, chosen...) == 0:
		return a.inRacks(p.leaderRacks)
	case a.added != b.added:
		return a.added < b.added
	case a.crowded != b.crowded:
		return b.crowded
	}
	return cmp.Or(cmp.Compare(p.spread.cost(at, weight, 1), p.spread.cost(than, weight, 1)),
		a.Replicas+a.proposed-b.Replicas-b.proposed) < 0
}

func (p *planner) anyMayLead(nodes []int) bool {
	return slices.ContainsFunc(nodes, func(at int) bool { return p.nodes[at].mayLead })
}

// rackTaken reports whether the node's rack already has a replica. A node without a rack counts as
// its own rack.
func (p *planner) rackTaken(chosen []int, at int) bool {
	return p.nodes[at].Rack != "" && slices.ContainsFunc(chosen, func(c int) bool {
		return p.nodes[c].Rack == p.nodes[at].Rack
	})
}

// add records a move, and applies it to the nodes.
func (p *planner) add(move Move) {
	id := move.Partition()
	weight := p.Weights[id]
	for _, node := range move.planned() {
		p.nodes[p.at(node)].Replicas--
		p.spread.nodes[p.at(node)].add(weight.ofReplica(), -1)
	}
	for _, node := range move.To {
		n := &p.nodes[p.at(node)]
		n.Replicas++
		p.spread.nodes[p.at(node)].add(weight.ofReplica(), 1)
		if !slices.Contains(move.planned(), node) {
			n.reserve(p.usage(id, &move.LeaderAssignment), true)
		}
	}
	if move.Transferee != 0 {
		from, to := p.at(move.Leader), p.at(move.Transferee)
		p.nodes[from].Leaders--
		p.nodes[to].Leaders++
		p.spread.nodes[from].add(weight.ofLeader(), -1)
		p.spread.nodes[to].add(weight.ofLeader(), 1)
	}
	p.moved[id] = len(p.Moves)
	p.Moves = append(p.Moves, move)
}

// block records that a node has no room for a partition's replica.
func (p *planner) block(move *Move, n *candidate, why urgency) {
	if len(p.Blocked) < blockedMax {
		p.Blocked = append(p.Blocked, BlockedMove{move.Topic, move.Number,
			n.shortage(n.ID, p.usage(move.Partition(), &move.LeaderAssignment), why)})
	}
}

func (p *planner) topics(each func(*core.Topic)) {
	for _, topic := range p.m.byName.all {
		each(topic)
	}
}

// newMove returns a move of a partition that has no destination yet.
func (p *planner) newMove(topic *core.Topic, number int) Move {
	return Move{Topic: topic, Number: core.PartitionNumber(number),
		LeaderAssignment: p.m.leaderAssignment(&topic.Partitions[number])}
}

// at returns a node's index in the node list. The node must have replicas, which guarantees that it
// is registered.
func (p *planner) at(node core.NodeID) int {
	at, known := p.m.nodeAt(node)
	core.Assert(known, "a node that has replicas must not be removed")
	return at
}

// ids returns the sorted IDs of the nodes at the given indexes.
func (p *planner) ids(indexes []int) (ids []core.NodeID) {
	for _, at := range indexes {
		ids = append(ids, p.nodes[at].ID)
	}
	slices.Sort(ids)
	return ids
}

func without(indexes []int, at int) []int {
	return slices.DeleteFunc(slices.Clone(indexes), func(other int) bool { return other == at })
}
