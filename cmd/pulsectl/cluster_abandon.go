package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newClusterAbandon(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "abandon NODE...",
		Short: "Go on without nodes that are lost for good, at the price of messages",
		Long: `The last resort when replace is refused. Each partition that has no majority without these
nodes goes on with the newest log among the others, or empty when there is none. Acknowledged
messages and offsets that only the lost nodes had are gone, and their data folders are refused from
then on. It needs a controller: without one, see the broker's setting cluster.force-controller.`,
		Example: "  pulsectl cluster abandon 2 3\n  pulsectl cluster abandon 2 3 --execute",
		Args:    cobra.ArbitraryArgs,
	}, func(args []string) (*clusterOrder, error) {
		if len(args) == 0 {
			return nil, usagef("NODE is missing: name all nodes that are lost")
		}
		var nodes []uint32
		for _, arg := range args {
			node, err := nodeArgument(arg)
			if err != nil {
				return nil, err
			}
			nodes = append(nodes, node)
		}
		return &clusterOrder{change: pulsemq.AbandonNodes(nodes...), warning: abandonWarning,
			outcome: func(c *operate.ClusterState) (string, error) {
				if slices.ContainsFunc(nodes, func(node uint32) bool {
					return c.Node(node).State == pulsemq.NodeReplacing
				}) {
					return "", nil
				}
				return fmt.Sprintf("the cluster does without %s: start each with an empty data folder, or decommission it",
					nodeList(nodes...)), nil
			}}, nil
	})
}

// abandonWarning says what the moves of an abandonment cost.
func abandonWarning(moves []operate.PlannedMove) string {
	emptied := 0
	for _, m := range moves {
		if !slices.ContainsFunc(m.NextReplicas, func(node uint32) bool {
			return slices.Contains(m.Replicas, node)
		}) {
			emptied++
		}
	}
	return fmt.Sprintf("%s may lose the newest messages, and %s all of them",
		counted(len(moves)-emptied, "partition"), counted(emptied, "partition"))
}
