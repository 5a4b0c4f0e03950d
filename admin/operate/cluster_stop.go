package operate

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/words"
)

// StopCheck says whether a node can be stopped, in JSON output.
type StopCheck struct {
	Node     uint32   `json:"node"`
	Safe     bool     `json:"safe"`
	Problems []string `json:"problems"`
}

// CanStop checks that the metadata and every partition keep a majority without the node. It counts
// only voters that are up and replicas that are in sync.
func (c *ClusterState) CanStop(node uint32) StopCheck {
	check := StopCheck{Node: node, Problems: []string{}}
	problem := func(format string, args ...any) {
		check.Problems = append(check.Problems, fmt.Sprintf(format, args...))
	}
	voters, left := 0, 0
	for _, n := range c.Nodes {
		if n.Voter {
			voters++
		}
		if n.Voter && n.Up && n.ID != node {
			left++
		}
	}
	if c.Controller == 0 {
		problem("there is no controller, so leaders cannot move to other nodes")
	} else if c.Node(node).Voter && 2*left <= voters {
		problem("the metadata quorum would lose its majority: %d of %s would be left", left,
			words.Counted(voters, "voter"))
	}
	lost, first := 0, ""
	for _, p := range c.Partitions {
		others := slices.DeleteFunc(p.InSync(), func(n uint32) bool { return n == node || !c.Node(n).Up })
		if slices.Contains(p.Replicas, node) && 2*len(others) <= len(p.Replicas) {
			if lost++; lost == 1 {
				first = fmt.Sprintf("partition %d of %s", p.Partition, p.Topic)
			}
		}
	}
	if lost > 0 {
		problem("%s would not have a majority of replicas in sync, starting with %s",
			words.Counted(lost, "partition"), first)
	}
	check.Safe = len(check.Problems) == 0
	return check
}
