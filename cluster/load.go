package cluster

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// load is what a partition, or the sum of a node's partitions, costs in each measure.
type load [measures]float64

const (
	stored  = iota // bytes on each replica
	written        // bytes per second to each replica
	served         // bytes per second between the leader and its clients
	measures
)

// loadFloor is the least mean that deviations are compared with. A nearly empty or idle cluster is
// therefore balanced by counts alone. Leaders have a lower floor, because they are cheap to move.
var loadFloor = load{stored: 32 << 20, written: 256 << 10, served: 16 << 10}

const (
	// tolerance is the relative deviation from the mean that costs nothing.
	tolerance = 0.05
	// gainMin is how much a move must reduce the cost, relative to the load that it moves. Together
	// with the tolerance, it stops balancing about 10% from the mean.
	gainMin = 0.1
	// negligibleShare is the fraction of the average partition's load below which a load counts as 0.
	negligibleShare = 1.0 / 16
)

func (r *ReplicaUsage) load() load {
	return load{stored: float64(r.Bytes), written: float64(r.WriteRate), served: float64(r.WriteRate) + float64(r.ReadRate)}
}

func (l *load) add(other load, times float64) {
	for i := range l {
		l[i] += times * other[i]
	}
}

func (l load) ofReplica() load { return load{stored: l[stored], written: l[written]} }
func (l load) ofLeader() load  { return load{served: l[served]} }

// Weights holds the load of each partition that has a significant one. It is never modified.
type Weights map[core.PartitionID]load

// Weigh derives the partitions' weights from the nodes' reports.
func (m *Metadata) Weigh(c Conditions) Weights {
	p, weights, total := m.planner(c), Weights{}, load{}
	m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
		if r := p.usage(id, a); r.load() != (load{}) {
			weights[id] = r.load()
			total.add(r.load(), 1)
		}
		return len(c.Usage) > 0
	})
	for id, l := range weights {
		for i := range l {
			if l[i] < negligibleShare*max(total[i], loadFloor[i])/float64(m.partitions) {
				l[i] = 0
			}
		}
		if weights[id] = l; l == (load{}) {
			delete(weights, id)
		}
	}
	return weights
}

// spread is the distribution of load over the nodes. Its cost is the sum of the squared deviations
// from the mean.
type spread struct {
	nodes []load // by index in Metadata.nodes
	mean  load
}

// setMean divides the total load among the nodes that are eligible for it.
func (s *spread) setMean(eligible func(at int) bool) {
	var total load
	count := 0
	for at := range s.nodes {
		if total.add(s.nodes[at], 1); eligible(at) {
			count++
		}
	}
	s.mean = load{}
	s.mean.add(total, 1/float64(max(1, count)))
}

// share returns a load's largest measure as a fraction of the mean.
func (s *spread) share(l load) (share float64) {
	for i := range l {
		share = max(share, l[i]/max(s.mean[i], loadFloor[i]))
	}
	return share
}

// cost returns how much the cost rises if a node gains a load, or loses it if sign is -1.
func (s *spread) cost(at int, l load, sign float64) (cost float64) {
	for i := range l {
		if l[i] != 0 {
			scale, deviation := max(s.mean[i], loadFloor[i]), s.nodes[at][i]-s.mean[i]
			before := max(0, math.Abs(deviation)/scale-tolerance)
			after := max(0, math.Abs(deviation+sign*l[i])/scale-tolerance)
			cost += after*after - before*before
		}
	}
	return cost
}

// gain returns how much the cost falls if a load moves between two nodes.
func (s *spread) gain(from, to int, l load) float64 { return -s.cost(from, l, -1) - s.cost(to, l, 1) }

// harms reports whether a move raises the cost by more than a rounding error.
func (s *spread) harms(from, to int, l load) bool { return s.gain(from, to, l) < -1e-12 }
