package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// ClusterState is a snapshot of a cluster.
type ClusterState struct {
	pulsemq.ClusterDescription
	Partitions []pulsemq.PartitionReplicas // by topic and number
}

// LookAtCluster queries all nodes. It succeeds as long as any node responds.
func LookAtCluster(ctx context.Context, a *pulsemq.Admin) (*ClusterState, error) {
	d, err := a.DescribeCluster(ctx)
	if err != nil {
		return nil, err
	}
	partitions, err := a.DescribeReplicas(ctx)
	return &ClusterState{d, partitions}, err
}

// Partition returns a partition's replicas. The result is empty if the partition does not exist.
func (c *ClusterState) Partition(topic string, number uint32) *pulsemq.PartitionReplicas {
	i, found := sort.Find(len(c.Partitions), func(i int) int {
		p := &c.Partitions[i]
		return cmp.Or(cmp.Compare(topic, p.Topic), cmp.Compare(number, p.Partition))
	})
	if found {
		return &c.Partitions[i]
	}
	return &pulsemq.PartitionReplicas{}
}

// Node returns the node with the given ID, or a Node with ID 0 if there is none.
func (c *ClusterState) Node(id uint32) pulsemq.Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return pulsemq.Node{}
}

// ClusterInfo is a cluster in JSON output. Partition counts include those that store group state.
type ClusterInfo struct {
	Cluster         string `json:"cluster"`
	Nodes           int    `json:"nodes"`
	Up              int    `json:"up"`
	Topics          int    `json:"topics"`
	Partitions      int    `json:"partitions"`
	Unavailable     int    `json:"unavailable"`      // without a leader
	UnderReplicated int    `json:"under_replicated"` // with a leader
	Moving          int    `json:"moving"`
	Controller      uint32 `json:"controller"`
	Level           uint16 `json:"level"`
}

// Info returns the cluster's summary counts.
func (c *ClusterState) Info() ClusterInfo {
	info := ClusterInfo{Cluster: c.ID, Nodes: len(c.Nodes), Partitions: len(c.Partitions),
		Moving: len(c.Moves), Controller: c.Controller, Level: c.Level}
	for _, n := range c.Nodes {
		if isRunning(&n) {
			info.Up++
		}
	}
	for _, p := range c.Partitions {
		if p.Partition == 0 && !core.TopicReserved(p.Topic) {
			info.Topics++
		}
		if p.Leader == 0 {
			info.Unavailable++
		} else if p.UnderReplicated() {
			info.UnderReplicated++
		}
	}
	info.Unavailable -= c.unchecked()
	return info
}

// ClusterNode is a node in JSON output.
type ClusterNode struct {
	Node     uint32 `json:"node"`
	Address  string `json:"address"`
	Up       bool   `json:"up"`
	Leads    int    `json:"leads"`
	Replicas int    `json:"replicas"`
	State    string `json:"state"`
	Role     string `json:"role"`
	Rack     string `json:"rack"`

	Maintenance     bool   `json:"maintenance,omitempty"`
	MissingListener string `json:"missing_listener,omitempty"`
	Slow            bool   `json:"slow,omitempty"`
}

// ListNodes returns the nodes in the order of Nodes.
func (c *ClusterState) ListNodes() (nodes []ClusterNode) {
	for _, n := range c.Nodes {
		role := "learner"
		if n.ID == c.Controller {
			role = "controller"
		} else if n.Voter {
			role = "voter"
		}
		nodes = append(nodes, ClusterNode{n.ID, n.Address, isRunning(&n), n.Leaders, n.Replicas,
			n.State.String(), role, n.Rack, n.Maintenance, n.MissingListener, n.Slow})
	}
	return nodes
}

// ClusterHealth is the result of a health check, in JSON output.
type ClusterHealth struct {
	Healthy bool `json:"healthy"`
	ClusterInfo
	Problems []string `json:"problems"`
}

// Health reports whether every node is up and every partition is fully replicated.
func (c *ClusterState) Health() ClusterHealth {
	h := ClusterHealth{ClusterInfo: c.Info(), Problems: []string{}}
	problem := func(format string, args ...any) {
		h.Problems = append(h.Problems, fmt.Sprintf(format, args...))
	}
	if c.Controller == 0 {
		problem("there is no controller: leader failover and topic changes are blocked until a majority of the voters are up and connected")
	}
	staying, racks := 0, map[string]bool{}
	for _, n := range c.Nodes {
		if n.State == pulsemq.NodeActive {
			staying++
			racks[n.Rack] = true
		}
		switch {
		case n.State == pulsemq.NodeVacant:
			problem("node %d is waiting to be started with an empty data directory", n.ID)
		case LacksListener(&n):
			problem("node %d lacks the listener that this client uses, so the partitions that it leads were not checked; add the listener to it",
				n.ID)
		case n.Address == "" && n.MissingListener != "":
			problem("node %d is down, and lacks the listener %s", n.ID, n.MissingListener)
		case n.Address == "" && n.State == pulsemq.NodeActive:
			problem("node %d has not joined yet", n.ID)
		case n.Rejecting:
			problem("%s", rejectionProblem(&n))
		case errors.Is(n.Err, pulsemq.ErrShuttingDown):
			problem("node %d is shutting down", n.ID)
		case n.Err != nil:
			hint := ""
			if n.Connected { // this is also true for a moment after a crash
				hint = " or advertises the wrong address; check its network.advertised-host and network.advertised-port (or listeners.NAME.*)"
			}
			problem("node %d is down (%s)%s", n.ID, cmp.Or(DialFailure(n.Err), "no response from "+n.Address), hint)
		case !n.Up:
			problem("node %d is reachable from here but not from the controller; check the network between nodes %d and %d",
				n.ID, n.ID, c.Controller)
		}
	}
	spreads := len(h.Problems) == 0 && !racks[""] && len(racks) >= 3 && staying == len(c.Nodes)
	// Drained nodes cannot become voters.
	if q := c.Quorum(); staying >= 3 && len(q.Voters) < min(q.Wanted, staying) {
		problem("the metadata quorum has only %s so far; it should have %d",
			words.Counted(len(q.Voters), "voter"), q.Wanted)
	} else if spreads && len(q.CriticalRacks) > 0 {
		problem("the metadata voters are not spread across the racks yet: %s", q.Summary)
	}
	// Nodes that have just started are briefly out of contact too, so a link is reported only once it has an effect.
	for _, pair := range c.CutLinks {
		if c.Node(pair[0]).Up && c.Node(pair[1]).Up && h.Unavailable+h.UnderReplicated > 0 {
			problem("nodes %d and %d are up but cannot reach each other; check the firewalls and routes between their cluster.advertised addresses",
				pair[0], pair[1])
		}
	}
	unreachable := min(c.ledBy(unreachableFromHere), h.Unavailable)
	if unreachable > 0 {
		first := slices.IndexFunc(c.Nodes, func(n pulsemq.Node) bool { return unreachableFromHere(n) && n.Leaders > 0 })
		problem("leader unreachable from here: %s; the controller still reaches node %d, so they don't fail over; check the network from here to that node, or move its leaders with pulsectl cluster maintenance %[2]d --execute",
			words.Counted(unreachable, "partition"), c.Nodes[first].ID)
	}
	if h.Unavailable > unreachable {
		problem("no leader: %s (pulsectl cluster partitions --unhealthy)",
			words.Counted(h.Unavailable-unreachable, "partition"))
	}
	if h.UnderReplicated > 0 {
		problem("under-replicated: %s (pulsectl cluster partitions --unhealthy)",
			words.Counted(h.UnderReplicated, "partition"))
	}
	for _, b := range c.BlockedMoves() {
		if c.Partition(b.Topic, b.Partition).UnderReplicated() {
			problem("a new replica is waiting for room, because %v; make room, or add a node", b)
			break
		}
	}
	h.Healthy = len(h.Problems) == 0
	return h
}

// unreachableFromHere reports whether the controller hears from a node that doesn't respond to this client.
func unreachableFromHere(n pulsemq.Node) bool {
	return n.Connected && n.Err != nil && !excludesClient(n)
}
