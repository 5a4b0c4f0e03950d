package operate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// rejectionProblem describes a node that is running, but rejects this client's connections.
func rejectionProblem(n *pulsemq.Node) string {
	reason := closedAtLimit
	if e, ok := errors.AsType[*pulsemq.Error](n.Err); ok {
		reason = e.Text
	}
	return fmt.Sprintf("node %d is running but rejects new connections (%s), so the partitions that it leads were not checked",
		n.ID, reason)
}

// Rejections describes the nodes that are running, but reject this client's connections.
func (c *ClusterState) Rejections() (problems []string) {
	for _, n := range c.Nodes {
		if n.Rejecting {
			problems = append(problems, rejectionProblem(&n))
		}
	}
	return problems
}

// unchecked returns how many partitions show no leader only because this client can't connect to it.
func (c *ClusterState) unchecked() int { return c.ledBy(excludesClient) }

// ledBy returns how many of the partitions that show no leader are led by the running nodes that are hidden from this client.
func (c *ClusterState) ledBy(hidden func(pulsemq.Node) bool) int {
	led, leaderless := 0, 0
	for _, n := range c.Nodes {
		if hidden(n) {
			led += n.Leaders
		}
	}
	for _, p := range c.Partitions {
		if p.Leader != 0 || !slices.ContainsFunc(p.Replicas, func(id uint32) bool { return hidden(c.Node(id)) }) {
			continue
		}
		running := slices.DeleteFunc(slices.Clone(p.Replicas), func(id uint32) bool { return !c.Node(id).Connected })
		if 2*len(running) > len(p.Replicas) {
			leaderless++
		}
	}
	return min(led, leaderless)
}

// isRunning reports whether a node takes part in the cluster, even if this client can't connect to it.
func isRunning(n *pulsemq.Node) bool { return n.Up || excludesClient(*n) }

// excludesClient reports whether a running node has no room or no listener for this client.
func excludesClient(n pulsemq.Node) bool { return n.Rejecting && n.Connected || LacksListener(&n) }

// LacksListener reports whether a running node has no address on the listener that this client uses.
func LacksListener(n *pulsemq.Node) bool { return n.Address == "" && n.Connected }

// closesConnections reports whether a request failed because a running node closes new connections
// without an error. It does that at its limit on a TLS listener, or when too many clients are rejected at once.
func closesConnections(ctx context.Context, a *pulsemq.Admin, node uint32, failure error) bool {
	if !errors.Is(failure, io.EOF) && !errors.Is(failure, syscall.ECONNRESET) {
		return false
	}
	d, err := a.DescribeCluster(ctx)
	return err == nil && slices.ContainsFunc(d.Nodes, func(n pulsemq.Node) bool { return n.ID == node && n.Rejecting })
}

// closedAtLimit replaces the client's error for such a node, which says that it is down.
const closedAtLimit = "it closes new connections at once; check network.max-connections and network.max-connections-per-ip"
