package core

import (
	"net"
	"slices"
)

// Exposed reports whether other machines can reach any of the broker's ports.
func (c *Config) Exposed() bool {
	nodesHost, _, _ := net.SplitHostPort(c.Cluster.Listen)
	return c.defaultPortsExposed() || c.Cluster.Enabled() && !HostIsLoopback(nodesHost) ||
		slices.ContainsFunc(c.NamedListeners(), func(l ListenerConfig) bool { return !HostIsLoopback(l.Host) })
}

// defaultPortsExposed reports whether other machines can reach a port that security.login protects.
func (c *Config) defaultPortsExposed() bool { return c.Reachable() || !HostIsLoopback(c.Admin.Host) }

// mayAuthenticate reports whether any listener checks permissions, or will once a user exists.
func (c *Config) mayAuthenticate() bool {
	return c.Security.Login != LoginNone ||
		slices.ContainsFunc(c.NamedListeners(), func(l ListenerConfig) bool { return l.Login != LoginNone })
}

// Nodes trust each other fully, so an open cluster port would defeat the protection of the other ports.
var nodeCertificatesRelation = Relation{"cluster.listen",
	[]string{"security.login", "tls.cert-file", "cluster.cert-file", "network.plaintext"},
	"requires cluster.cert-file, a loopback address or network.plaintext, unless no listener uses authentication or TLS.",
	func(c *Config) string {
		protected := c.mayAuthenticate() || c.ClientTLS()
		return require(!protected || c.Cluster.CertFile != "" || !c.NodesExposed(),
			"anyone who can reach this port could pose as a node and bypass authentication and TLS: "+
				"set cluster.cert-file, cluster.key-file and cluster.ca-file (in a running cluster, also set cluster.tls-mode=optional until all nodes have them), "+
				"or set network.plaintext=true if only trusted machines can reach the port")
	}}
