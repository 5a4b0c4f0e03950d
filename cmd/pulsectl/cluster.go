package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newCluster(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect the cluster, move partitions and remove nodes",
		Long: `A cluster is a set of brokers, called nodes, that share topics. A standalone broker counts
as a cluster of one node. Read-only commands work as long as any node is reachable.
Changes require a majority of the voters.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newClusterInfo(s), newClusterHealth(s), newClusterNodes(s), newClusterCanStop(s),
		newClusterPartitions(s), newClusterMove(s), newClusterTransferLeader(s),
		newClusterBalance(s), newClusterBalanceShards(s), newClusterMaintenance(s),
		newClusterPreferences(s), newClusterPreferRacks(s), newClusterUnpin(s),
		newClusterDrain(s), newClusterDecommission(s), newClusterReplace(s),
		newClusterAbandon(s), newClusterVoters(s))
	return cmd
}

// lookAtCluster queries all nodes, within the timeout.
func (s *session) lookAtCluster(ctx context.Context, a *pulsemq.Admin) (*operate.ClusterState,
	error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	c, err := operate.LookAtCluster(ctx, a)
	if err == nil {
		s.reportDenials(c.Nodes)
	}
	return c, err
}

// showCluster builds a command that queries the cluster once.
func (s *session) showCluster(show func(*operate.ClusterState) error) func(*cobra.Command,
	[]string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
			s.outage.mute()
			c, err := s.lookAtCluster(ctx, a)
			if err != nil {
				return err
			}
			return show(c)
		})
	}
}

func newClusterInfo(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "info",
		Short:   "Show the cluster's ID, size and controller",
		Example: "  pulsectl cluster info\n  pulsectl cluster info -o json",
		Args:    noArgument,
		RunE: s.showCluster(func(c *operate.ClusterState) error {
			info := c.Info()
			if s.output == outputJSON {
				return printJSON(s, info)
			}
			_, err := fmt.Fprintf(s.out,
				"cluster %s: %s, %s, %s\ncontroller: %s, feature level: %d, moving: %s\n",
				info.Cluster, counted(info.Nodes, "node"), counted(info.Topics, "topic"),
				counted(info.Partitions, "partition"), nodeList(info.Controller), info.Level,
				counted(info.Moving, "partition"))
			return err
		}),
	}
}

func newClusterNodes(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes with their state and partition counts",
		Long: `A node is up when both pulsectl and the controller can reach it. ROLE is the node's role
in the metadata quorum. Any change to the cluster requires a majority of the voters, and
the controller counts as a voter.`,
		Example: "  pulsectl cluster nodes\n  pulsectl cluster nodes -o json",
		Args:    noArgument,
		RunE: s.showCluster(func(c *operate.ClusterState) error {
			nodes := c.ListNodes()
			var rows [][]string
			for i, n := range nodes {
				rows = append(rows, []string{nodeList(n.Node), cmp.Or(n.Address, "-"),
					nodeStateText(&c.Nodes[i]), strconv.Itoa(n.Leads), strconv.Itoa(n.Replicas),
					n.Role, cmp.Or(n.Rack, "-")})
			}
			if s.output == outputJSON {
				return printJSON(s, nodes...)
			}
			return s.table([]string{"NODE", "ADDRESS", "STATE", "LEADERS", "REPLICAS", "ROLE",
				"RACK"},
				rows)
		}),
	}
}

func nodeStateText(n *pulsemq.Node) string {
	text := "down"
	if n.Up || operate.LacksListener(n) {
		text = "up"
	} else if n.Rejecting {
		text = "up,rejecting"
	}
	if n.State != pulsemq.NodeActive {
		text += "," + n.State.String()
	}
	if n.Maintenance {
		text += ",maintenance"
	}
	if n.MissingListener != "" || operate.LacksListener(n) {
		text += ",missing-listener"
	}
	if n.Slow {
		text += ",slow"
	}
	return text
}

// nodeList formats node IDs as "1,2,3", or "-" if there are none.
func nodeList(nodes ...uint32) string {
	var words []string
	for _, node := range nodes {
		if node != 0 {
			words = append(words, strconv.FormatUint(uint64(node), 10))
		}
	}
	return cmp.Or(strings.Join(words, ","), "-")
}
