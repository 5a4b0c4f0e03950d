package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	nodes "github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/ring/mail"
	reactor "github.com/pulsemq/pulsemq/shard/loop"
)

// membership is the node state that exists only in a cluster.
type membership struct {
	shards int
	skew   int64 // wall clock offset
	date   int64 // what a wrong date adds to the skew
	boots  int   // machine boot count

	force     uint64 // cluster.force-controller
	corrupted bool   // a byte of its metadata log was corrupted

	rejectsUntil int64
	pausedUntil  int64
	downUntil    int64 // earliest restart time
	held         bool  // prevents a restart while set
	leaves       bool  // it is decommissioned, and may end by itself
	replaced     bool  // its data directory was replaced with an empty one
	restored     bool  // it runs on an old copy of its data directory
	dark         bool  // powered off, so connections hang instead of being refused

	movedTo     string  // its address, if it is not the first one
	seeds       []*node // a stranger's seeds; nil for a member
	clusterName string

	router  *nodes.Router // nil without a process
	sockets []*socket
	members *mail.Views
	view    core.View // the last one seen
}

// Now and Monotonic are the node's clocks.
func (n *node) Now() int64       { return n.world.clock.Now() + n.skew + n.date }
func (n *node) Monotonic() int64 { return n.world.clock.monotonic }

func (n *node) address() string { return cmp.Or(n.movedTo, fmt.Sprintf("node%d:9091", n.id)) }

// join configures the next process as a cluster node, if the run has a cluster.
func (n *node) join(o *reactor.StepOptions) {
	c := n.world.cluster
	if c == nil {
		return
	}
	var seeds []string
	seedNodes := n.seeds
	if seedNodes == nil {
		seedNodes = c.nodes[:c.size]
	}
	for _, seed := range seedNodes {
		seeds = append(seeds, seed.address())
	}
	n.dark = false
	n.config.Cluster.Listen, n.config.Cluster.Seeds = n.address(), strings.Join(seeds, ",")
	n.config.Storage.CompactionInterval = 10 * retentionInterval
	n.config.Storage.SegmentTime = pick(n.world, time.Second, time.Hour)
	n.config.Cluster.SuspectTimeout = pick(n.world, 0, time.Second, time.Hour)
	n.config.Cluster.CopyRate = pick(n.world, 4*core.MiB, core.SizeUnlimited)
	if c.seed%3 == 0 {
		n.config.Cluster.RebuildAfter = 2 * time.Second
	}
	n.config.Cluster.ClockSkewMax = 3 * skewMax // only a wrong date is corrected
	n.config.Cluster.ForceController = int(n.force)
	if c.seed%4 < 2 { // simulated nodes have too few shards to get several threads by default
		o.LinkThreads = min(n.config.Broker.Shards, 2)
	}
	o.Credit, o.BootID = c.credit, fmt.Sprint("boot ", n.boots)
	o.Cluster = &reactor.Cluster{Connect: n.connect, RenewInterval: time.Second, Listeners: []core.Listener{
		{Name: core.ListenerClients, Address: fmt.Sprintf("node%d:9090", n.id)},
		{Name: core.ListenerNodes, Address: n.address()}}}
}

// connect simulates the threads of netio/peer.
func (n *node) connect(started *reactor.Node, between *mail.Nodes) error {
	n.router = nodes.NewRouter(nodes.NodesOptions{Node: n.id, DirectoryID: started.DirectoryID,
		Start: started.Starts, History: started.History, ClusterName: n.clusterName,
		Seeds: n.config.Cluster.SeedList(), Mail: between, Clock: n,
		Log: n.log()})
	between.Kicker, n.members = &routerThread{node: n, send: n.router.Send}, &between.Members
	for i, r := range n.router.Replication {
		between.LinkThreads[i] = &routerThread{node: n, send: r.Send}
	}
	var tick func()
	tick = func() {
		n.router.Tick()
		n.router.Peers.Tick(n.Monotonic(), n.dial)
		for _, r := range n.router.Replication {
			r.Send()
			r.Peers.Tick(n.Monotonic(), n.dial)
		}
		n.route(int64(link.PingInterval), tick)
	}
	n.route(int64(link.PingInterval), tick)
	return nil
}

// watchView checks whether a turn has changed the metadata.
func (n *node) watchView() {
	if n.members != nil && n.members.Load() != n.view {
		if n.view = n.members.Load(); n.seeds != nil {
			n.world.cluster.sawStranger(n, n.view)
			return
		}
		n.world.cluster.sawView(n, n.view)
	}
}

// routerThread is the control thread or a link thread of one process.
type routerThread struct {
	node   *node
	send   func()
	kicked bool
}

// Kick has the thread's router send soon.
func (t *routerThread) Kick() {
	if !t.kicked {
		t.kicked = true
		t.node.route(t.node.world.between(1e3, 30e3), func() {
			t.kicked = false
			t.send()
		})
	}
}

// route schedules an event on a router's thread. It is dropped if the process exits first.
func (n *node) route(wait int64, do func()) {
	router := n.router
	n.at(n.Monotonic()+wait, func() {
		if router != nil && n.router == router {
			do()
			n.routed()
		}
	})
}

func (n *node) routed() {
	n.router.Peers.Redial(n.dial)
	for _, r := range n.router.Replication {
		r.Flush()
		r.Peers.Redial(n.dial)
	}
}

// at schedules an event in the node's process. It is delayed while the process is paused.
func (n *node) at(at int64, do func()) { n.world.agenda.add(at, n, do) }

// restart starts the next process after a while.
func (n *node) restart(wait int64) {
	for _, s := range n.sockets {
		s.abort(n.dark)
	}
	n.router, n.sockets, n.pausedUntil = nil, nil, 0
	n.world.after(wait, func() {
		if n.held || n.Monotonic() < n.downUntil {
			n.restart(50e6)
		} else {
			n.start()
		}
	})
}

// handOver simulates SIGTERM: the node stops once it has transferred leadership, or after a
// timeout.
func (n *node) handOver() {
	life, deadline := n.life, n.Monotonic()+2e9
	n.world.cluster.every(5e6, func() bool {
		if n.life != life || n.state != nodeUp {
			return false
		}
		if n.step.RequestTransfer() || n.Monotonic() > deadline {
			n.stop()
		}
		return true
	})
}
