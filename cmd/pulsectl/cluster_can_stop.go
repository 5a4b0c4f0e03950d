package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newClusterCanStop(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "can-stop NODE",
		Short: "Check that the cluster keeps working without a node",
		Long: `Exits with 0 if the metadata quorum and every partition keep a majority without the node,
and with 3 if they don't. A partition with one or two replicas needs all of them, so a node
that holds such a partition is never safe to stop. No node is safe to stop while a node's
certificate has expired.

The answer can change, so stop one node at a time and check again before the next one.
Each node also serves this check at /can-stop on its admin port.`,
		Example: "  pulsectl cluster can-stop 2\n  pulsectl cluster can-stop 2 -o json",
		Args:    oneArgument("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := nodeArgument(args[0])
			if err != nil {
				return err
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				s.outage.mute()
				m, err := operate.PrepareMaintenance(ctx, a)
				if err != nil {
					return err
				}
				if m.Cluster.Node(node).ID == 0 {
					return fmt.Errorf("there is no node with ID %d (see pulsectl cluster nodes)", node)
				}
				return s.printStopCheck(canStop(m.Cluster, node, m.Findings))
			})
		},
	}
}

func (s *session) printStopCheck(check stopCheck) (err error) {
	switch {
	case s.output == outputJSON:
		err = printJSON(s, check)
	case check.Safe:
		_, err = fmt.Fprintf(s.out, "node %d is safe to stop\n", check.Node)
	default:
		_, err = fmt.Fprintf(s.out, "node %d is not safe to stop\n%s\n", check.Node,
			strings.Join(check.Problems, "\n"))
	}
	if err == nil && !check.Safe {
		return errFindings
	}
	return err
}

// stopCheck reports whether a node can be stopped, in JSON output.
type stopCheck struct {
	Node     uint32   `json:"node"`
	Safe     bool     `json:"safe"`
	Problems []string `json:"problems"`
}

// canStop checks that the metadata and every partition keep a majority without the node. It counts
// only voters that are up and replicas that are in sync. An expired certificate on any node also fails the check,
// because a node that restarts must connect to all the others.
func canStop(c *operate.ClusterState, node uint32, alerts []alert.Finding) stopCheck {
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
	return stopCheck{Node: node, Safe: len(check.Problems) == 0, Problems: check.Problems}
}
