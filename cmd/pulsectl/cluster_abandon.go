package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newClusterAbandon(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "abandon NODE...",
		Short: "Recover from permanently lost nodes (can lose messages)",
		Long: `Use this as a last resort, when cluster replace is refused. A partition that has lost
the majority of its replicas continues from its most up-to-date surviving replica. If
none survives, a tiered partition continues from its restore point in the bucket, and any
other partition starts empty. Acknowledged messages and committed offsets that were only
on the lost nodes are gone. Those nodes can never rejoin with their old data directories.

This command requires a controller. If there is none, see the broker setting
cluster.force-controller.`,
		Example: "  pulsectl cluster abandon 2 3\n  pulsectl cluster abandon 2 3 --execute",
		Args:    cobra.ArbitraryArgs,
	}, func(args []string) (*clusterCommand, error) {
		if len(args) == 0 {
			return nil, usagef("missing argument NODE: list all the nodes that are lost")
		}
		var nodes []uint32
		for _, arg := range args {
			node, err := nodeArgument(arg)
			if err != nil {
				return nil, err
			}
			nodes = append(nodes, node)
		}
		return &clusterCommand{change: pulsemq.AbandonNodes(nodes...), warning: abandonWarning,
			outcome: func(c *operate.ClusterState) (string, error) {
				if slices.ContainsFunc(nodes, func(node uint32) bool {
					return c.Node(node).State == pulsemq.NodeReplacing
				}) {
					return "", nil
				}
				return fmt.Sprintf("abandoned nodes: %s; restart each with an empty data directory, or decommission it",
					nodeList(nodes...)), nil
			}}, nil
	})
}

// abandonWarning describes the cost of the moves that abandoning a node causes.
func abandonWarning(ctx context.Context, a *pulsemq.Admin, moves []operate.PlannedMove) string {
	topics, err := a.DescribeRemote(ctx, "")
	tiered := map[string]bool{core.GroupsTopic: len(topics) > 0} // it is uploaded once any topic is
	for _, t := range topics {
		tiered[t.Name] = tiered[t.Name] || t.Enabled
	}
	var survived, restored, emptied int
	for _, m := range moves {
		switch {
		case slices.ContainsFunc(m.NextReplicas, func(node uint32) bool { return slices.Contains(m.Replicas, node) }):
			survived++
		case tiered[m.Topic]:
			restored++
		default:
			emptied++
		}
	}
	warning := fmt.Sprintf("%s may lose the newest messages, and %s will lose all messages",
		counted(survived, "partition"), counted(emptied, "partition"))
	if restored > 0 {
		warning += fmt.Sprintf("; %s will be restored from the bucket, without the messages that were not uploaded",
			counted(restored, "tiered partition"))
	}
	if err != nil {
		warning += fmt.Sprintf("; tiered partitions are counted as lost, because they could not be listed: %v", err)
	}
	return warning
}
