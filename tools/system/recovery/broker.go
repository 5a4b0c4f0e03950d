package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	shards = 3
	// shardsAfterChange replaces shards at the end of the route restart.
	shardsAfterChange = 2

	nodes = 3 // in a cluster

	// backgroundInterval is how often a broker runs retention and compaction.
	backgroundInterval = 250 * time.Millisecond
)

// A broker is a standalone broker or a cluster, through all its restarts.
type broker struct {
	*process.Cluster
	name    string
	release string // the commit of the earlier release that it runs, if any
	gate    *gate  // nil unless it is backed up

	shuffles      atomic.Bool // it keeps moving partitions between shards
	creatingGroup sync.Mutex

	ctx    context.Context // ends when the broker is killed
	cancel func()
}

// newBroker returns a broker that has not started yet.
func (b *batch) newBroker(name string, settings ...string) *broker {
	size := 1
	if b.clustered {
		size = nodes
	}
	arguments := slices.Concat(process.Small, b.bucket.Arguments(), process.Set(
		fmt.Sprint("broker.shards=", shards), "memory.limit=2GiB", "broker.optimize-for=cpu", "admin.sample-interval=5s",
		fmt.Sprint("storage.retention-interval=", backgroundInterval), fmt.Sprint("storage.compaction-interval=", backgroundInterval)),
		process.Set(settings...))
	n := &broker{Cluster: must(process.NewCluster("", filepath.Join(b.dir, name), size, arguments...)), name: name}
	for _, node := range n.Nodes {
		_, port, _ := net.SplitHostPort(must(process.FreeAddress()))
		node.Standalone, node.Arguments = !b.clustered, append(node.Arguments, process.Set("kafka.port="+port)...)
		if b.clustered {
			node.Arguments = append(node.Arguments, process.Set(fmt.Sprint("broker.rack=rack-", node.ID))...)
		}
	}
	n.install(b.programs)
	n.shuffles.Store(b.shuffle)
	b.brokers = append(b.brokers, n)
	return n
}

// install chooses the directory of the pulsemq that each node runs after its next start.
func (n *broker) install(programs string) {
	for _, node := range n.Nodes {
		node.Program = filepath.Join(programs, "pulsemq")
	}
}

// start starts the given nodes, or all nodes.
func (b *batch) start(n *broker, only ...*process.Node) *broker {
	if n.ctx == nil || n.ctx.Err() != nil {
		n.ctx, n.cancel = context.WithCancel(b.ctx)
	}
	check(n.Start(only...))
	return n
}

// restartCleanly restarts the nodes that run during an outage.
func (b *batch) restartCleanly(n *broker) {
	for _, node := range n.survivors() {
		check(node.Terminate())
	}
	b.start(n, n.survivors()...)
}

// kill crashes all nodes, and interrupts their applications.
func (n *broker) kill() {
	for _, node := range n.Nodes {
		if node.ID != outageNode || node.Alive() == nil {
			check(node.Halt()) // it must not see the applications disconnect
		}
	}
	n.cancel()
	n.Destroy()
}

// address returns the address of a node that outages spare.
func (n *broker) address() string { return n.Nodes[0].Clients }

// connect returns a client that doesn't go through the gate.
func (n *broker) connect() *pulsemq.Client {
	return must(pulsemq.Connect(n.ctx, n.address(), pulsemq.ClientRequestTimeout(patience), pulsemq.ClientDialTimeout(patience),
		pulsemq.ClientFlushTimeout(time.Second), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)),
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			if n.gate != nil {
				address = cmp.Or(n.gate.targets[address], address)
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		})))
}

func (b *batch) command(program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(b.ctx, filepath.Join(b.programs, program), arguments...)
	command.Env, command.Dir = process.Environment(), b.dir
	return command
}

func (b *batch) pulsectl(address, line string) *exec.Cmd {
	return b.command("pulsectl", append([]string{"--brokers", address, "--timeout", "5m"}, strings.Fields(line)...)...)
}

// succeed runs a command that must succeed, and returns its standard error.
func succeed(what string, command *exec.Cmd) string {
	var stderr strings.Builder
	command.Stderr = &stderr
	if err := command.Run(); err != nil {
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		fail(what+" failed", "%v: %s", err, lines[len(lines)-1])
	}
	return stderr.String()
}
