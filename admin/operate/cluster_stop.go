package operate

import (
	"slices"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/core"
)

// StopCheck reports whether a node can be stopped, in JSON output.
type StopCheck struct {
	Node     uint32   `json:"node"`
	Safe     bool     `json:"safe"`
	Problems []string `json:"problems"`
}

// CanStop checks that the metadata and every partition keep a majority without the node. It counts
// only voters that are up and replicas that are in sync. An expired certificate on any node also fails the check,
// because a node that restarts must connect to all the others.
func (c *ClusterState) CanStop(node uint32, alerts []alert.Finding) StopCheck {
	voters, left := 0, 0
	for _, n := range c.Nodes {
		if n.Voter {
			voters++
		}
		if n.Voter && n.Up && n.ID != node {
			left++
		}
	}
	check := core.StopCheck{Problems: []string{}}
	check.Quorum(c.Controller != 0, c.Node(node).Voter, voters, left)
	for _, p := range c.Partitions {
		if slices.Contains(p.Replicas, node) {
			others := slices.DeleteFunc(p.InSync(), func(n uint32) bool { return n == node || !c.Node(n).Up })
			check.Partition(p.Topic, p.Partition, len(p.Replicas), len(others))
		}
	}
	check.Finish()
	for _, f := range alerts {
		if f.Alert == alert.CertificateExpired {
			check.Problems = append(check.Problems, "a certificate on node "+f.Subject+" has expired; replace it before you stop any node")
		}
	}
	return StopCheck{Node: node, Safe: len(check.Problems) == 0, Problems: check.Problems}
}
