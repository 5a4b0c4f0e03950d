package main

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// nodeArgument reads a node's id.
func nodeArgument(text string) (uint32, error) {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil || id == 0 {
		return 0, usagef("NODE %q: wants a node's id, 1 or more; pulsectl cluster nodes lists them",
			text)
	}
	return uint32(id), nil
}

// leaving is for the moves that take something from a node.
func leaving(node uint32) func(pulsemq.Move) bool {
	return func(m pulsemq.Move) bool {
		return m.Leader == node && m.NextLeader != 0 ||
			slices.Contains(m.Replicas, node) && !slices.Contains(m.NextReplicas, node)
	}
}

func newClusterDrain(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move leaders and replicas away from a node, which stays a member",
		Long: `A drained node leads nothing, and keeps only replicas that no other node can take: with
three nodes and three replicas no data moves. It stays drained, also after a restart, until --undo.
A mere restart needs no drain: a node that is stopped hands its leaders over.`,
		Example: "  pulsectl cluster drain 2 --execute\n  pulsectl cluster drain 2 --undo --execute",
		Args:    oneArgument("NODE"),
	}
	undo := cmd.Flags().Bool("undo", false, "end a drain or a decommission, and balance")
	return s.ordering(cmd, func(args []string) (*clusterOrder, error) {
		node, err := nodeArgument(args[0])
		if *undo {
			return balanceOrder(pulsemq.UndrainNode(node)), err
		}
		return &clusterOrder{change: pulsemq.DrainNode(node), concerns: leaving(node),
			outcome: func(c *operate.ClusterState) (string, error) {
				n := c.Node(node)
				switch {
				case n.Leaders > 0 && len(c.Moves) > 0:
					return "", nil
				case n.Leaders > 0:
					return "", fmt.Errorf("node %d still leads %s that no other node can take now: see pulsectl cluster nodes",
						node, counted(n.Leaders, "partition"))
				}
				return fmt.Sprintf("node %d is drained: it leads nothing and keeps %s", node,
					counted(n.Replicas, "replica")), nil
			}}, err
	})
}

func newClusterDecommission(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "decommission NODE",
		Short: "Move everything away from a node, and remove it for good",
		Long: `Works for a node that is down, too, while its partitions have a majority. It is refused
when a topic has more replicas than there would be nodes. Until the node is gone, drain --undo calls
it off. Then its process ends, and its data folder cannot join again.`,
		Example: "  pulsectl cluster decommission 4\n  pulsectl cluster decommission 4 --execute",
		Args:    oneArgument("NODE"),
	}, func(args []string) (*clusterOrder, error) {
		node, err := nodeArgument(args[0])
		return &clusterOrder{change: pulsemq.DecommissionNode(node), concerns: leaving(node),
			outcome: func(c *operate.ClusterState) (string, error) {
				switch n := c.Node(node); {
				case n.ID == 0:
					return fmt.Sprintf("node %d has left the cluster; its data folder can be deleted",
						node), nil
				case n.State != pulsemq.NodeDecommissioning:
					return "", fmt.Errorf("the decommission of node %d was called off", node)
				}
				return "", nil
			}}, err
	})
}

func newClusterReplace(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "replace NODE",
		Short: "Let an empty data folder take the place of a node whose disk is lost",
		Long: `A node that has forgotten what it acknowledged must not count, so an empty folder is refused
under a known id. This takes the node, which is down, out of all majorities and gives its former
folder up for good. Then start it with an empty one: it is filled from the others.`,
		Example: "  pulsectl cluster replace 2 --execute",
		Args:    oneArgument("NODE"),
	}, func(args []string) (*clusterOrder, error) {
		node, err := nodeArgument(args[0])
		return &clusterOrder{change: pulsemq.ReplaceNode(node),
			concerns: func(m pulsemq.Move) bool {
				return slices.Contains(m.Replicas, node) != slices.Contains(m.NextReplicas, node)
			},
			outcome: func(c *operate.ClusterState) (string, error) {
				if c.Node(node).State == pulsemq.NodeReplacing {
					return "", nil
				}
				return fmt.Sprintf("start node %d with an empty data folder; pulsectl cluster health --exit-when-healthy waits until it is filled",
					node), nil
			}}, err
	})
}
