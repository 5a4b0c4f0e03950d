package main

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// nodeArgument parses a node ID.
func nodeArgument(text string) (uint32, error) {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil || id == 0 {
		return 0, usagef("NODE %q: must be a node ID, 1 or more (see pulsectl cluster nodes)",
			text)
	}
	return uint32(id), nil
}

// leaving returns a filter for the moves away from a node.
func leaving(node uint32) func(pulsemq.Move) bool {
	return func(m pulsemq.Move) bool {
		return m.Leader == node && m.NextLeader != 0 ||
			slices.Contains(m.Replicas, node) && !slices.Contains(m.NextReplicas, node)
	}
}

func newClusterMaintenance(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance NODE",
		Short: "Move leaders off a node, but no data",
		Long: `A node in maintenance mode keeps its replicas, and leads only the partitions that no other
node can. It stays in that mode across restarts, until you run maintenance --undo.`,
		Example: "  pulsectl cluster maintenance 2 --execute\n  pulsectl cluster maintenance 2 --undo --execute",
		Args:    oneArgument("NODE"),
	}
	undo := cmd.Flags().Bool("undo", false, "end maintenance mode")
	return s.ordering(cmd, func(args []string) (*clusterCommand, error) {
		node, err := nodeArgument(args[0])
		change := pulsemq.StartMaintenance(node)
		if *undo {
			change = pulsemq.EndMaintenance(node)
		}
		return &clusterCommand{change: change,
			concerns: func(m pulsemq.Move) bool { return !*undo && m.Leader == node && m.NextLeader != 0 },
			outcome: func(c *operate.ClusterState) (string, error) {
				if *undo {
					return fmt.Sprintf("node %d has left maintenance mode; its leaders return after a minute", node), nil
				}
				if n := c.Node(node); n.Leaders > 0 {
					return "", fmt.Errorf("node %d is in maintenance mode, but still leads %s that no other node can take over (see pulsectl cluster partitions)",
						node, counted(n.Leaders, "partition"))
				}
				return fmt.Sprintf("node %d is in maintenance mode and leads no partitions", node), nil
			}}, err
	})
}

func newClusterDrain(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move leaders and replicas off a node, but keep it in the cluster",
		Long: `A drained node leads no partitions and keeps only the replicas that no other node can
take. With three nodes and three replicas, no data is moved. The node stays drained across
restarts, until you run drain --undo.

You don't need to drain a node to restart it. A node transfers leadership when it shuts
down. To move only its leaders, use pulsectl cluster maintenance.`,
		Example: "  pulsectl cluster drain 2 --execute\n  pulsectl cluster drain 2 --undo --execute",
		Args:    oneArgument("NODE"),
	}
	undo := cmd.Flags().Bool("undo", false, "cancel a drain or decommission, and balance the cluster")
	return s.ordering(cmd, func(args []string) (*clusterCommand, error) {
		node, err := nodeArgument(args[0])
		if *undo {
			return balanceCommand(pulsemq.UndrainNode(node)), err
		}
		return &clusterCommand{change: pulsemq.DrainNode(node), concerns: leaving(node),
			outcome: func(c *operate.ClusterState) (string, error) {
				n := c.Node(node)
				blocked := slices.ContainsFunc(c.Blocked, func(b pulsemq.BlockedMove) bool {
					return slices.Contains(c.Partition(b.Topic, b.Partition).Replicas, node)
				})
				switch {
				case blocked, n.Leaders > 0 && len(c.Moves) > 0:
					return "", nil
				case n.Leaders > 0:
					return "", fmt.Errorf("node %d still leads %s that no other node can take over right now (see pulsectl cluster nodes)",
						node, counted(n.Leaders, "partition"))
				}
				return fmt.Sprintf("node %d is drained: it leads no partitions and keeps %s", node,
					counted(n.Replicas, "replica")), nil
			}}, err
	})
}

func newClusterDecommission(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "decommission NODE",
		Short: "Move all data off a node and remove it permanently",
		Long: `The node may be down, as long as its partitions still have a majority. The command is
refused if too few nodes would remain for a topic's replicas.

You can cancel with drain --undo until the node has been removed. After that, the node
shuts down and can never rejoin with the same data directory.`,
		Example: "  pulsectl cluster decommission 4\n  pulsectl cluster decommission 4 --execute",
		Args:    oneArgument("NODE"),
	}, func(args []string) (*clusterCommand, error) {
		node, err := nodeArgument(args[0])
		return &clusterCommand{change: pulsemq.DecommissionNode(node), concerns: leaving(node),
			outcome: func(c *operate.ClusterState) (string, error) {
				switch n := c.Node(node); {
				case n.ID == 0:
					return fmt.Sprintf("node %d has left the cluster; you can delete its data directory",
						node), nil
				case n.State != pulsemq.NodeDecommissioning:
					return "", fmt.Errorf("decommissioning of node %d was canceled", node)
				}
				return "", nil
			}}, err
	})
}

func newClusterReplace(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "replace NODE",
		Short: "Let a node that lost its disk rejoin with an empty data directory",
		Long: `The cluster normally refuses a known node that starts with an empty data directory,
because the node has lost writes that it acknowledged. This command removes the node from
all quorums and permanently invalidates its old data directory.

The node must be down. Afterward, start it with an empty data directory, and it copies its
data from the other nodes.`,
		Example: "  pulsectl cluster replace 2 --execute",
		Args:    oneArgument("NODE"),
	}, func(args []string) (*clusterCommand, error) {
		node, err := nodeArgument(args[0])
		return &clusterCommand{change: pulsemq.ReplaceNode(node),
			concerns: func(m pulsemq.Move) bool {
				return slices.Contains(m.Replicas, node) != slices.Contains(m.NextReplicas, node)
			},
			outcome: func(c *operate.ClusterState) (string, error) {
				if c.Node(node).State == pulsemq.NodeReplacing {
					return "", nil
				}
				return fmt.Sprintf("start node %d with an empty data directory, then run pulsectl cluster health --exit-when-healthy to wait for it to catch up",
					node), nil
			}}, err
	})
}
