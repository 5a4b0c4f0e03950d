package fakebroker

import (
	"context"
	"fmt"
	"net"
)

// NewPiped creates a cluster of one node that has no listener. Clients reach it through
// [Node.DialPipe], so a test can run on the fake clock of testing/synctest.
func NewPiped() *Cluster { return NewPipedNodes(1) }

// NewPipedNodes is like NewPiped, but creates several nodes. The port of each is its ID.
func NewPipedNodes(nodes uint32) *Cluster {
	c := New(0)
	for id := uint32(1); id <= nodes; id++ {
		c.nodes = append(c.nodes, &Node{cluster: c, ID: id, address: fmt.Sprintf("pipe.invalid:%d", id),
			sessions: map[*session]struct{}{}})
	}
	return c
}

// DialPipe opens an in-memory connection to the node.
func (n *Node) DialPipe(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s := newSession(n, server)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sessions[s] = struct{}{}
	n.running.Go(s.run)
	return client, nil
}
