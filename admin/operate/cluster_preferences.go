package operate

import (
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// Preferences lists a cluster's preferred racks and pins, in JSON output.
type Preferences struct {
	DefaultRacks string                `json:"default_racks"`
	Partitions   []PartitionPreference `json:"partitions"`
}

// PartitionPreference is a partition that has preferred racks or a pin.
type PartitionPreference struct {
	Topic     string   `json:"topic"`
	Partition uint32   `json:"partition"`
	Leader    uint32   `json:"leader"`
	Rack      string   `json:"rack"` // the leader's
	Racks     string   `json:"preferred_racks"`
	Pin       []uint32 `json:"pin,omitempty"`
	Status    string   `json:"status"`
}

// Preferences compares the leaders with their preferences.
func (c *ClusterState) Preferences() Preferences {
	all := Preferences{c.LeaderRacks, []PartitionPreference{}}
	for _, p := range c.Partitions {
		if p.LeaderRacks != "" || len(p.Pin) > 0 {
			all.Partitions = append(all.Partitions, PartitionPreference{p.Topic, p.Partition, p.Leader,
				c.Node(p.Leader).Rack, p.LeaderRacks, p.Pin, c.preferenceStatus(&p)})
		}
	}
	return all
}

func (c *ClusterState) preferenceStatus(p *pulsemq.PartitionReplicas) string {
	racks := core.SplitRacks(p.LeaderRacks)
	preferred := func(node uint32) bool { return slices.Contains(racks, c.Node(node).Rack) }
	removed := func(node uint32) bool {
		return !slices.ContainsFunc(c.Nodes, func(n pulsemq.Node) bool { return n.ID == node })
	}
	switch {
	case p.Leader == 0:
		return "no-leader"
	case len(p.Pin) == p.Factor && !slices.ContainsFunc(p.Pin, removed):
		return "pinned"
	case len(racks) == 0:
		return "stale-pin"
	case preferred(p.Leader):
		return "ok"
	case slices.ContainsFunc(p.Replicas, preferred):
		return "elsewhere"
	case slices.ContainsFunc(c.Nodes, func(n pulsemq.Node) bool { return preferred(n.ID) }):
		return "no-replica"
	}
	return "no-node"
}
