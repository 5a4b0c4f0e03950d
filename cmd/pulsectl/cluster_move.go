package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type partitionName struct {
	topic  string
	number uint32
}

// partitionArguments parses TOPIC PARTITION.
func partitionArguments(args []string) (partitionName, error) {
	if len(args) != 2 {
		return partitionName{}, usagef("expected the arguments TOPIC and PARTITION, got %q", args)
	}
	number, err := strconv.ParseUint(args[1], 10, 32)
	if err != nil {
		return partitionName{}, usagef("PARTITION %q: must be a whole number, 0 or more", args[1])
	}
	return partitionName{args[0], uint32(number)}, nil
}

func newClusterMove(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move TOPIC PARTITION --to NODE,...",
		Short: "Move a partition's replicas to other nodes",
		Long: `Copies a partition to the new nodes, then removes it from the old ones. The partition
stays available during the move, and remains on the new nodes until the cluster is next
balanced. To cancel a move, run this command with the partition's current nodes.`,
		Example:           "  pulsectl cluster move orders 3 --to 1,2,4 --execute",
		ValidArgsFunction: s.topicNames,
	}
	to := cmd.Flags().StringSlice("to", nil, "IDs of all the nodes that should have a replica")
	_ = cmd.MarkFlagRequired("to")
	return s.ordering(cmd, func(args []string) (*clusterCommand, error) {
		p, err := partitionArguments(args)
		nodes := make([]uint32, len(*to))
		for i := 0; i < len(nodes) && err == nil; i++ {
			nodes[i], err = nodeArgument((*to)[i])
		}
		return &clusterCommand{
			change:   pulsemq.MovePartition(p.topic, p.number, nodes),
			concerns: func(m pulsemq.Move) bool { return p == partitionName{m.Topic, m.Partition} },
			outcome: func(c *operate.ClusterState) (string, error) {
				now := c.Partition(p.topic, p.number)
				text := fmt.Sprintf("partition %d of %s is on nodes %s", p.number, p.topic,
					nodeList(now.Replicas...))
				switch {
				case now.Topic != "" && now.Leader == 0:
					return "", nil
				case !slices.Equal(now.Replicas, slices.Sorted(slices.Values(nodes))):
					return "", fmt.Errorf("the move was canceled or a node went down: %s", text)
				}
				return text, nil
			},
		}, err
	})
}

func newClusterBalance(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "balance",
		Short: "Balance replicas and leaders across the nodes",
		Long: `Evens out the size, traffic and number of the replicas and leaders on each node, and
places a partition's replicas in different racks. The cluster does this automatically when
a node joins.`,
		Example: "  pulsectl cluster balance\n  pulsectl cluster balance --execute",
		Args:    noArgument,
	}, func([]string) (*clusterCommand, error) {
		command := balanceCommand(pulsemq.Balance())
		command.whyNoMoves = whyNoBalancing
		return command, nil
	})
}

// whyNoBalancing explains why balancing moves nothing.
func whyNoBalancing(c *operate.ClusterState) string {
	var reason string
	switch {
	case len(c.Blocked) > 0:
		reason = "the replicas that should move don't fit"
	case slices.ContainsFunc(c.Nodes, func(n pulsemq.Node) bool { return n.Replicas < len(c.Partitions) }):
		reason = "no move would noticeably even out the nodes' data, traffic or partition counts"
	default:
		reason = "every node has a replica of every partition, and no leader transfer would noticeably even out the load"
	}
	for _, n := range c.Nodes {
		if !n.Connected || n.State != pulsemq.NodeActive {
			reason += fmt.Sprintf("; node %d (%s) gets no replicas or leaders", n.ID, nodeStateText(&n))
		} else if n.Maintenance || n.MissingListener != "" || n.Slow && n.Leaders == 0 {
			reason += fmt.Sprintf("; node %d (%s) gets no leaders", n.ID, nodeStateText(&n))
		}
	}
	return reason
}

func balanceCommand(change pulsemq.ClusterChange) *clusterCommand {
	return &clusterCommand{change: change, outcome: func(c *operate.ClusterState) (string, error) {
		if c.Balancing {
			return "", nil
		}
		return "replicas and leaders are balanced", nil
	}}
}

// replicasCommand returns an order that sets a topic's replication factor.
func replicasCommand(topic string, replicas uint16) *clusterCommand {
	return &clusterCommand{
		change:   pulsemq.SetReplicas(topic, replicas),
		concerns: func(m pulsemq.Move) bool { return m.Topic == topic },
		outcome: func(c *operate.ClusterState) (string, error) {
			if slices.ContainsFunc(c.Partitions, func(p pulsemq.PartitionReplicas) bool {
				return p.Topic == topic && (len(p.Replicas) != p.Factor || p.Leader == 0)
			}) {
				return "", nil
			}
			return "each partition has " + counted(c.Partition(topic, 0).Factor, "replica"), nil
		},
	}
}

// warnOfTwoReplicas warns that a partition with two replicas cannot fail over.
func (s *session) warnOfTwoReplicas(replicas uint16) {
	if replicas == 2 {
		fmt.Fprintln(s.err,
			"pulsectl: with 2 replicas there is no failover: a partition is unavailable while either node is down. Use 3 replicas to survive a node failure.")
	}
}

func newClusterTransferLeader(s *session) *cobra.Command {
	var to uint32
	cmd := &cobra.Command{
		Use:   "transfer-leader TOPIC PARTITION --to NODE",
		Short: "Transfer a partition's leadership to another replica",
		Long: `The current leader waits for the target replica to catch up, then hands over. No data is
moved, and clients switch automatically. This command takes effect immediately. Leaders
are balanced again when a node joins or restarts. A leader that leaves its preferred racks
returns after a minute.`,
		Example:           "  pulsectl cluster transfer-leader orders 3 --to 2",
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := partitionArguments(args)
			if err != nil {
				return err
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				if err := operate.TransferLeader(ctx, a, p.topic, p.number, to); err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, map[string]any{"topic": p.topic, "partition": p.number,
						"leader": to})
				}
				_, err := fmt.Fprintf(s.out, "node %d leads partition %d of %s\n", to, p.number,
					p.topic)
				return err
			})
		},
	}
	cmd.Flags().Uint32Var(&to, "to", 0, "ID of the new leader, which must already have a replica")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}
