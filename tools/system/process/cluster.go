package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ImmediateRetries is the setting that keeps tests from waiting for a job's default backoff.
const ImmediateRetries = "topics.queue-backoff=0s"

// Small are the arguments of a test's broker, which shares its machine with many others.
var Small = []string{"--set", "broker.shards=1", "--set", "broker.reactors=1",
	"--set", "broker.pin-threads=false", "--set", "memory.limit=256MiB",
	"--set", "storage.journal-size=16MiB", "--set", "storage.journal-file-size=4MiB",
	"--set", "storage.min-free=1MiB", "--set", ImmediateRetries}

// Set turns settings of the form key=value into a broker's arguments.
func Set(settings ...string) (arguments []string) {
	for _, setting := range settings {
		arguments = append(arguments, "--set", setting)
	}
	return arguments
}

// Node is a member of a cluster through all its starts. Its fields may be changed between two.
type Node struct {
	*Process // of its last start; nil before the first

	ID        int
	Program   string
	Wrapper   []string // a command that becomes the program, such as nsenter
	Data, Log string
	// Clients, Peers and Operators are where it listens.
	Clients, Peers, Operators string
	Arguments                 []string
	// Standalone starts the node as a single broker, without an ID or seeds.
	Standalone bool
	// WithoutKafka is for a release that doesn't know the setting kafka.port.
	WithoutKafka bool
}

// Cluster is brokers that are each other's seeds.
type Cluster struct {
	Nodes []*Node // by id, from 1 on
	// Client holds the dialer, TLS settings and credentials that Start needs to connect, if any.
	Client []pulsemq.ClientOption

	program, dir string
	arguments    []string
	founders     int
}

// NewCluster lays out nodes on free ports of the loopback, with data and logs in a directory. None is
// started yet.
func NewCluster(program, dir string, nodes int, arguments ...string) (*Cluster, error) {
	c := &Cluster{program: program, dir: dir, arguments: arguments, founders: nodes}
	for range nodes {
		if _, err := c.Add(); err != nil {
			return nil, err
		}
	}
	return c, os.MkdirAll(dir, 0o750)
}

// Add lays out one more node.
func (c *Cluster) Add() (*Node, error) {
	id := len(c.Nodes) + 1
	data := filepath.Join(c.dir, fmt.Sprint("node-", id))
	n := &Node{ID: id, Program: c.program, Data: data, Log: data + ".log",
		Operators: "127.0.0.1:0", Arguments: slices.Clone(c.arguments)}
	var clients, peers error
	n.Clients, clients = FreeAddress()
	n.Peers, peers = FreeAddress()
	c.Nodes = append(c.Nodes, n)
	return n, errors.Join(clients, peers)
}

// Start starts the given nodes, or all nodes, and returns when they serve. They start together
// because each may wait for the others. If the call bootstraps a cluster of three or more nodes, it
// also waits until the cluster can survive the loss of one.
func (c *Cluster) Start(nodes ...*Node) error {
	if len(nodes) == 0 {
		nodes = c.Nodes
	}
	bootstraps := !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return n.Process != nil })
	for _, n := range nodes {
		if err := c.Launch(n); err != nil {
			return err
		}
	}
	outcomes := make(chan error, len(nodes))
	for _, n := range nodes {
		go func(p *Process) { outcomes <- p.Ready(readyWait) }(n.Process)
	}
	for range nodes {
		if err := <-outcomes; err != nil {
			return err
		}
	}
	if bootstraps && len(nodes) >= votersMin {
		return AwaitVoters(nodes[0].Clients, c.Client...)
	}
	return nil
}

// Launch starts a node and returns at once.
func (c *Cluster) Launch(n *Node) (err error) {
	var seeds []string
	for _, founder := range c.Nodes[:c.founders] {
		seeds = append(seeds, founder.Peers)
	}
	var settings []string
	if !n.WithoutKafka {
		settings = Set("kafka.port=off")
	}
	if c.founders == 1 && n.ID == 1 && !n.Standalone {
		seeds = []string{"auto"}
		if n.Process == nil { // only its first start creates the cluster
			settings = append(settings, Set("cluster.bootstrap-if-empty=true")...)
		}
	}
	if !n.Standalone {
		settings = append(settings, Set(fmt.Sprint("broker.node-id=", n.ID), "cluster.listen="+n.Peers,
			"cluster.seeds="+strings.Join(seeds, ","))...)
	}
	command := slices.Concat(n.Wrapper, []string{n.Program, "--data-dir", n.Data,
		"--listen", n.Clients, "--admin", n.Operators}, settings, n.Arguments)
	n.Process, err = Launch(command[0], n.Log, command[1:]...)
	return err
}

// Brokers are the addresses for clients, with commas between them.
func (c *Cluster) Brokers() string {
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Clients)
	}
	return strings.Join(addresses, ",")
}

// Destroy makes sure that all processes are gone.
func (c *Cluster) Destroy() {
	for _, n := range c.Nodes {
		if n.Process != nil {
			n.Destroy()
		}
	}
}

// Said is the end of every node's log.
func (c *Cluster) Said() string {
	var b strings.Builder
	for _, n := range c.Nodes {
		if n.Process != nil {
			fmt.Fprintf(&b, "=== node %d\n%s", n.ID, n.Said())
		}
	}
	return b.String()
}
