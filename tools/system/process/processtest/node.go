package processtest

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Node is a small broker, standalone or in a cluster. It keeps its data directory and its address
// for clients through restarts, and is killed when the test ends.
type Node struct {
	*process.Node
	Ctl CLI // pulsectl, connected to this node

	cluster *Cluster
}

// Cluster is a set of nodes that are each other's seeds.
type Cluster struct {
	*process.Cluster
	Nodes []*Node // node 1 comes first
	Ctl   CLI     // pulsectl, connected to the first nodes

	t testing.TB
}

// NewNode prepares a standalone broker without starting it. Each setting has the form key=value.
func NewNode(t testing.TB, settings ...string) *Node {
	t.Helper()
	n := NewCluster(t, 1, settings...).Nodes[0]
	n.Standalone = true
	return n
}

// Start starts a standalone broker with an empty data directory.
func Start(t testing.TB, settings ...string) *Node {
	t.Helper()
	n := NewNode(t, settings...)
	n.Start()
	return n
}

// NewCluster prepares a cluster without starting it. If a node panics, the test fails.
func NewCluster(t testing.TB, nodes int, settings ...string) *Cluster {
	t.Helper()
	layout, err := process.NewCluster(Broker(t), t.TempDir(), nodes, slices.Concat(process.Small, process.Set(settings...))...)
	Must(t, err)
	c := &Cluster{Cluster: layout, Ctl: Pulsectl(t, layout.Brokers()), t: t}
	for _, n := range layout.Nodes {
		c.wrap(n)
	}
	t.Cleanup(func() {
		c.Destroy()
		for _, n := range c.Nodes {
			if log, _ := os.ReadFile(n.Log); panicked.Match(log) {
				t.Errorf("node %d has panicked: %s", n.ID, panicked.Find(log))
			}
		}
		if t.Failed() {
			t.Log(c.Said())
		}
	})
	return c
}

var panicked = regexp.MustCompile(`(?m)^(panic|fatal error): (.*\n){1,20}`)

// StartCluster starts a cluster, and returns when it can survive the loss of a node.
func StartCluster(t testing.TB, nodes int, settings ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, nodes, settings...)
	c.Start()
	return c
}

func (c *Cluster) wrap(n *process.Node) *Node {
	c.Nodes = append(c.Nodes, &Node{Node: n, Ctl: Pulsectl(c.t, n.Clients), cluster: c})
	return c.Nodes[n.ID-1]
}

// Add prepares one more node without starting it.
func (c *Cluster) Add() *Node {
	c.t.Helper()
	n, err := c.Cluster.Add()
	Must(c.t, err)
	return c.wrap(n)
}

// Start starts the given nodes, or all nodes, and returns when they serve.
func (c *Cluster) Start(nodes ...*Node) {
	c.t.Helper()
	var inner []*process.Node
	for _, n := range nodes {
		inner = append(inner, n.Node)
	}
	Must(c.t, c.Cluster.Start(inner...))
}

// AwaitDown waits until every running node has noticed that a node is down, and knows a controller.
func (c *Cluster) AwaitDown(down *Node) {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Process == nil || n.Alive() != nil {
			continue
		}
		l, err := link.Dial(Context(c.t), n.Clients, "test")
		Must(c.t, err)
		defer l.Close()
		Eventually(c.t, func() error {
			var d proto.DescribeClusterResponse
			err := l.Call(Context(c.t), &proto.DescribeClusterRequest{}, &d)
			heard := slices.ContainsFunc(d.Nodes, func(m proto.ClusterNode) bool { return int(m.NodeID) == down.ID && m.Heard })
			return cmp.Or(err, Want(!heard && d.Controller != 0 && int(d.Controller) != down.ID, "node %d reports %+v", n.ID, d))
		})
	}
}

// Connect returns a client of all nodes, with the options in c.Client and the given ones.
func (c *Cluster) Connect(options ...pulsemq.ClientOption) *pulsemq.Client {
	c.t.Helper()
	return Connect(c.t, c.Brokers(), slices.Concat(c.Client, options)...)
}

// Connect returns a client that is closed when the test ends.
func Connect(t testing.TB, brokers string, options ...pulsemq.ClientOption) *pulsemq.Client {
	t.Helper()
	// The broker may be gone when the test ends.
	options = append([]pulsemq.ClientOption{pulsemq.ClientFlushTimeout(time.Second)}, options...)
	client, err := pulsemq.Connect(Context(t), brokers, options...)
	Must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// Connect returns a client that bootstraps from this node.
func (n *Node) Connect(options ...pulsemq.ClientOption) *pulsemq.Client {
	n.cluster.t.Helper()
	return Connect(n.cluster.t, n.Clients, slices.Concat(n.cluster.Client, options)...)
}

// Set adds settings of the form key=value for all later starts.
func (n *Node) Set(settings ...string) {
	n.Arguments = append(n.Arguments, process.Set(settings...)...)
}

// TryStart is like Start, but returns the error, which includes the end of the log.
func (n *Node) TryStart(settings ...string) error {
	defer func(arguments []string) { n.Arguments = arguments }(slices.Clone(n.Arguments))
	n.Set(settings...)
	return n.cluster.Cluster.Start(n.Node)
}

// Start starts the node and returns when it serves. The settings apply to this start only.
func (n *Node) Start(settings ...string) {
	n.cluster.t.Helper()
	Must(n.cluster.t, n.TryStart(settings...))
}

// Stop sends SIGTERM. The node must be running, and must exit with 0.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	Must(n.cluster.t, n.Terminate())
}

// Crash sends SIGKILL. The node must be running.
func (n *Node) Crash() {
	n.cluster.t.Helper()
	Must(n.cluster.t, n.Kill())
}

// API returns a caller of the node's admin port. The port changes with each start.
func (n *Node) API() API { return API{T: n.cluster.t, Base: "http://" + n.Admin} }

// Sum returns a metric that must exist; see process.Metrics.Sum.
func (n *Node) Sum(name string, labels ...string) float64 {
	n.cluster.t.Helper()
	value, err := n.Metric(name, labels...)
	Must(n.cluster.t, err)
	return value
}

// AwaitMetric waits until a metric exists and has at least a value.
func (n *Node) AwaitMetric(least float64, name string, labels ...string) {
	n.cluster.t.Helper()
	Eventually(n.cluster.t, func() error {
		value, err := n.Metric(name, labels...)
		if err != nil {
			return err
		}
		return Want(value >= least, "node %d has %s%s = %v, want at least %v", n.ID, name, labels, value, least)
	}, process.ErrNoSeries)
}

// AwaitLog waits until the node has logged a text since it last started.
func (n *Node) AwaitLog(text string) {
	n.cluster.t.Helper()
	Eventually(n.cluster.t, func() error {
		if alive := n.Alive(); !strings.Contains(n.Logged(), text) {
			return cmp.Or(alive, Want(false, "node %d has not logged %q", n.ID, text))
		}
		return nil
	})
}
