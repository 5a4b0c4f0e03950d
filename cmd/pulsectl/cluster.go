package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newCluster(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Look at the nodes of a cluster, move partitions, take nodes out",
		Long: `Brokers that share topics are the nodes of a cluster; a broker that is alone is its only
node. Commands that look work while any node answers; those that change need a majority.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newClusterInfo(s), newClusterHealth(s), newClusterNodes(s),
		newClusterPartitions(s), newClusterMove(s), newClusterTransferLeader(s),
		newClusterBalance(s), newClusterDrain(s), newClusterDecommission(s), newClusterReplace(s))
	return cmd
}

// clusterState is one look at a cluster.
type clusterState struct {
	pulsemq.ClusterDescription
	partitions []pulsemq.PartitionReplicas
	places     map[partitionName]int // in partitions
}

type partitionName struct {
	topic  string
	number uint32
}

// lookAtCluster asks all nodes, within the timeout.
func (s *session) lookAtCluster(ctx context.Context, a *pulsemq.Admin) (*clusterState, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	c := &clusterState{places: map[partitionName]int{}}
	var err error
	if c.ClusterDescription, err = a.DescribeCluster(ctx); err != nil {
		return nil, err
	}
	if c.partitions, err = a.DescribeReplicas(ctx); err != nil {
		return nil, err
	}
	for i, p := range c.partitions {
		c.places[partitionName{p.Topic, p.Partition}] = i
	}
	return c, nil
}

// showCluster is a command that looks once.
func (s *session) showCluster(show func(*clusterState) error) func(*cobra.Command, []string) error {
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

// partition is empty when there is no such partition.
func (c *clusterState) partition(topic string, number uint32) *pulsemq.PartitionReplicas {
	if i, ok := c.places[partitionName{topic, number}]; ok {
		return &c.partitions[i]
	}
	return &pulsemq.PartitionReplicas{}
}

// node has the id 0 when there is no such node.
func (c *clusterState) node(id uint32) pulsemq.Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return pulsemq.Node{}
}

// clusterInfo is a cluster in JSON output. Partitions include those that keep the groups.
type clusterInfo struct {
	Cluster         string `json:"cluster"`
	Nodes           int    `json:"nodes"`
	Up              int    `json:"up"`
	Topics          int    `json:"topics"`
	Partitions      int    `json:"partitions"`
	Unavailable     int    `json:"unavailable"`      // without a leader
	UnderReplicated int    `json:"under_replicated"` // with one
	Moving          int    `json:"moving"`
	Controller      uint32 `json:"controller"`
	Level           uint16 `json:"level"`
}

func (c *clusterState) info() clusterInfo {
	info := clusterInfo{Cluster: c.ID, Nodes: len(c.Nodes), Partitions: len(c.partitions),
		Moving: len(c.Moves), Controller: c.Controller, Level: c.Level}
	for _, n := range c.Nodes {
		if n.Up {
			info.Up++
		}
	}
	for _, p := range c.partitions {
		if p.Partition == 0 && !core.TopicReserved(p.Topic) {
			info.Topics++
		}
		if p.Leader == 0 {
			info.Unavailable++
		} else if p.UnderReplicated() {
			info.UnderReplicated++
		}
	}
	return info
}

func newClusterInfo(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "info",
		Short:   "Show the cluster's id, size and controller",
		Example: "  pulsectl cluster info\n  pulsectl cluster info -o json",
		Args:    noArgument,
		RunE: s.showCluster(func(c *clusterState) error {
			info := c.info()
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

// clusterNode is a node in JSON output.
type clusterNode struct {
	Node     uint32 `json:"node"`
	Address  string `json:"address"`
	Up       bool   `json:"up"`
	Leads    int    `json:"leads"`
	Replicas int    `json:"replicas"`
	State    string `json:"state"`
	Role     string `json:"role"`
	Rack     string `json:"rack"`
}

func newClusterNodes(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes, whether they are up, and what they lead and keep",
		Long: `A node is up when it answers here and the controller hears it. ROLE is its part in the
metadata: a majority of the voters, the controller among them, has to be up for any change.`,
		Example: "  pulsectl cluster nodes\n  pulsectl cluster nodes -o json",
		Args:    noArgument,
		RunE: s.showCluster(func(c *clusterState) error {
			var nodes []clusterNode
			var rows [][]string
			for _, n := range c.Nodes {
				role := "learner"
				if n.ID == c.Controller {
					role = "controller"
				} else if n.Voter {
					role = "voter"
				}
				nodes = append(nodes, clusterNode{n.ID, n.Address, n.Up, n.Leaders, n.Replicas,
					n.State.String(), role, n.Rack})
				rows = append(rows, []string{nodeList(n.ID), n.Address, nodeStateText(&n),
					strconv.Itoa(n.Leaders), strconv.Itoa(n.Replicas), role, cmp.Or(n.Rack, "-")})
			}
			if s.output == outputJSON {
				return printJSON(s, nodes...)
			}
			return s.table([]string{"NODE", "ADDRESS", "STATE", "LEADS", "REPLICAS", "ROLE",
				"RACK"},
				rows)
		}),
	}
}

func nodeStateText(n *pulsemq.Node) string {
	text := "down"
	if n.Up {
		text = "up"
	}
	if n.State != pulsemq.NodeActive {
		text += "," + n.State.String()
	}
	return text
}

// nodeList is "1,2,3", or "-" for nobody.
func nodeList(nodes ...uint32) string {
	var words []string
	for _, node := range nodes {
		if node != 0 {
			words = append(words, strconv.FormatUint(uint64(node), 10))
		}
	}
	return cmp.Or(strings.Join(words, ","), "-")
}
