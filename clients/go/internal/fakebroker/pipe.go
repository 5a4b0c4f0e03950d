package fakebroker

import (
	"context"
	"net"
)

// NewPiped creates a cluster of one node that has no listener. Clients reach it through
// [Node.DialPipe], so a test can run on the fake clock of testing/synctest.
func NewPiped() *Cluster {
	c := New(0)
	c.nodes = []*Node{{cluster: c, ID: 1, address: "pipe.invalid:1", sessions: map[*session]struct{}{}}}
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
