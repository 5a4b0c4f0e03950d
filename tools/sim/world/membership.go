package world

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	nodes "github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// membership is the node state that exists only in a cluster.
type membership struct {
	Shards int
	Skew   int64 // wall clock offset
	Date   int64 // what a wrong date adds to the skew
	Boots  int   // machine boot count

	TimeDisputedAt int64 // the last true time at which it saw different clocks, and no majority for one

	Force     uint64 // cluster.force-controller
	Corrupted bool   // a byte of its metadata log was corrupted

	RejectsUntil int64
	PausedUntil  int64
	DownUntil    int64 // earliest restart time
	KeptDown     bool  // prevents a restart while set
	Leaves       bool  // it is decommissioned, and may end by itself
	Replaced     bool  // its data directory was replaced with an empty one
	Restored     bool  // it runs on an old copy of its data directory
	Dark         bool  // powered off, so connections hang instead of being rejected

	MovedTo     string  // its address, if it is not the first one
	Seeds       []*Node // a stranger's seeds; nil for a member
	ClusterName string

	Router  *nodes.Router // nil without a process
	Probes  *mail.Probes
	Sockets []*socket
	members *mail.Views
	View    core.View // the last one seen
}

// Now and Monotonic are the node's clocks.
func (n *Node) Now() int64       { return n.World.Clock.Now() + n.Skew + n.Date }
func (n *Node) Monotonic() int64 { return n.World.Clock.Elapsed }

func (n *Node) Address() string { return cmp.Or(n.MovedTo, fmt.Sprintf("node%d:9091", n.ID)) }

// join configures the next process as a cluster node, if the run has a cluster.
func (n *Node) join(o *loop.StepOptions) {
	c := n.World
	if !c.Clustered {
		return
	}
	var seeds []string
	seedNodes := n.Seeds
	if seedNodes == nil {
		seedNodes = c.Nodes[:c.Size]
	}
	for _, seed := range seedNodes {
		seeds = append(seeds, seed.Address())
	}
	n.Dark = false
	n.Config.Cluster.Listen, n.Config.Cluster.Seeds = n.Address(), strings.Join(seeds, ",")
	if len(seeds) == 1 {
		n.Config.Cluster.BootstrapIfEmpty = core.BootstrapAlone
	}
	n.Config.Storage.CompactionInterval = 10 * RetentionInterval
	n.Config.Storage.SegmentTime = Pick(n.World, time.Second, time.Hour)
	n.Config.Cluster.SuspectTimeout = Pick(n.World, 0, time.Second, time.Hour)
	if c.SuspectTimeout != 0 {
		n.Config.Cluster.SuspectTimeout = time.Duration(c.SuspectTimeout)
	}
	if len(c.FailureTimeouts) > 0 {
		n.Config.Cluster.FailureTimeout = Pick(n.World, c.FailureTimeouts...)
	}
	n.Config.Cluster.CopyRate = Pick(n.World, 4*core.MiB, core.SizeUnlimited)
	if c.Seed%3 == 0 {
		n.Config.Cluster.RebuildAfter = 2 * time.Second
	}
	n.Config.Cluster.ClockSkewMax = 3 * SkewMax // only a wrong date is corrected
	n.Config.Cluster.ForceController = int(n.Force)
	if c.Seed%4 < 2 { // simulated nodes have too few shards to get several threads by default
		n.Config.Cluster.ReplicationThreads = 2
	}
	o.Credit, o.BootID = c.Plan.Credit, fmt.Sprint("boot ", n.Boots)
	n.Probes = new(mail.Probes)
	o.Cluster = &loop.Cluster{Connect: n.connect, Probes: n.Probes, RenewInterval: time.Second, Listeners: []core.Listener{
		{Name: core.ListenerClients, Address: fmt.Sprintf("node%d:9090", n.ID)},
		{Name: core.ListenerNodes, Address: n.Address()}}}
}

// connect simulates the threads of netio/peer.
func (n *Node) connect(started *loop.Node, between *mail.Nodes) error {
	n.Router = nodes.NewRouter(nodes.NodesOptions{Node: n.ID, DirectoryID: started.DirectoryID,
		Start: started.Starts, History: started.History, ClusterName: n.ClusterName,
		Seeds: n.Config.Cluster.SeedList(), Timing: n.Config.Cluster.FailureTiming(), Mail: between, Clock: n,
		Log: n.Log()})
	between.Kicker, n.members = &routerThread{node: n, send: n.Router.Send}, &between.Members
	for i, r := range n.Router.Replication {
		between.LinkThreads[i] = &routerThread{node: n, send: r.Send}
	}
	var tick func()
	tick = func() {
		n.Router.Tick()
		if n.Step != nil && n.shard(0).Ports.ClusterClock.Disputed.Load() != 0 {
			n.TimeDisputedAt = n.World.Clock.Now()
		}
		n.Router.Peers.Tick(n.Monotonic(), n.dial)
		for _, r := range n.Router.Replication {
			r.Send()
			r.Peers.Tick(n.Monotonic(), n.dial)
		}
		n.route(int64(link.PingInterval), tick)
	}
	n.route(int64(link.PingInterval), tick)
	interval := int64(n.Config.Cluster.FailureTiming().BeatInterval())
	var beat func()
	beat = func() {
		n.Router.Beat()
		n.route(interval, beat)
	}
	n.route(interval, beat)
	return nil
}

// watchView checks whether a turn has changed the metadata.
func (n *Node) watchView() {
	if n.members != nil && n.members.Load() != n.View {
		if n.View = n.members.Load(); n.Seeds != nil {
			n.World.sawStranger(n, n.View)
			return
		}
		n.World.sawView(n, n.View)
	}
}

// routerThread is the control thread or a link thread of one process.
type routerThread struct {
	node   *Node
	send   func()
	kicked bool
}

// Kick has the thread's router send soon.
func (t *routerThread) Kick() {
	if !t.kicked {
		t.kicked = true
		t.node.route(t.node.World.Between(1e3, 30e3), func() {
			t.kicked = false
			t.send()
		})
	}
}

// route schedules an event on a router's thread. It is dropped if the process exits first.
func (n *Node) route(wait int64, do func()) {
	router := n.Router
	n.at(n.Monotonic()+wait, func() {
		if router != nil && n.Router == router {
			do()
			n.routed()
		}
	})
}

func (n *Node) routed() {
	n.Router.Peers.Redial(n.dial)
	for _, r := range n.Router.Replication {
		r.Flush()
		r.Peers.Redial(n.dial)
	}
}

// at schedules an event in the node's process. It is delayed while the process is paused.
func (n *Node) at(at int64, do func()) { n.World.events.add(at, n, do) }

// restart starts the next process after a while.
func (n *Node) restart(wait int64) {
	for _, s := range n.Sockets {
		s.abort(n.Dark)
	}
	n.Router, n.Sockets, n.PausedUntil = nil, nil, 0
	n.World.After(wait, func() {
		if n.KeptDown || n.Monotonic() < n.DownUntil {
			n.restart(50e6)
		} else {
			n.Start()
		}
	})
}

// HandOver simulates SIGTERM: the node stops once it has transferred leadership, or after a
// timeout.
func (n *Node) HandOver() {
	life := n.Life
	n.World.Every(5e6, func() bool {
		if n.Life != life || n.State != NodeUp {
			return false
		}
		if !n.World.Clustered || n.Step.RequestTransfer(2e9, slices.ContainsFunc(n.reactors, (*netio.Reactor).AwaitsAcks)) {
			n.Stop()
		}
		return true
	})
}
