package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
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
				return s.printStopCheck(m.Cluster.CanStop(node, m.Findings))
			})
		},
	}
}

func (s *session) printStopCheck(check operate.StopCheck) (err error) {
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
