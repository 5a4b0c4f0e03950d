package peer

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/ring/thread"
)

// NodesOptions configures a node's connections to the rest of its cluster.
type NodesOptions struct {
	Node        core.NodeID
	DirectoryID [16]byte
	Start       uint64 // the data directory's start number
	History     *core.History
	ClusterName string
	Listen      string // HOST:PORT
	Seeds       []string
	Timing      core.FailureTiming
	TLS         *secure.Store // nil disables TLS
	Mail        *mail.Nodes
	Clock       core.Clock
	Log         *slog.Logger
	// OnSecondCluster is set if this node may have bootstrapped a cluster by mistake. It is called once
	// that is clear, before the node is shut down.
	OnSecondCluster func(reason string) error
	// CPUs lists the CPU for each link thread. nil leaves scheduling to the kernel.
	CPUs []int
}

// Nodes runs a node's routers over real sockets, each on its own thread. It connects to every node
// in the metadata. It also dials the seed addresses while it knows of no nodes, or while a known
// node is unreachable.
type Nodes struct {
	listener  *listener
	loops     []*Loop // the link threads, and then the control thread
	stopTicks func()

	mu      sync.Mutex
	busy    time.Duration   // the last result of Busy
	counted []time.Duration // each link thread's busy time at that call
}

// ConnectNodes starts listening and dialing.
func ConnectNodes(o NodesOptions) (*Nodes, error) {
	var tls *handshaker
	if o.TLS != nil {
		tls = &handshaker{store: o.TLS, log: o.Log}
	}
	listener, err := listen(o.Listen, tls, o.Log)
	if err != nil {
		return nil, err
	}
	n := &Nodes{listener: listener, counted: make([]time.Duration, len(o.Mail.LinkThreads))}
	control := NewRouter(o)
	start := func(loop Options, kicker *mail.Kicker) error {
		loop.Clock, loop.TLS = o.Clock, tls
		l, err := Start(loop)
		if err != nil {
			return errors.Join(err, n.Stop())
		}
		n.loops, *kicker = append(n.loops, l), l
		return nil
	}
	// Link threads are kicked by the control thread and after an accept, so they start first.
	for i, r := range control.Replication {
		if err := start(Options{Peers: r.Peers, OnStart: func() { ownLinkThread(&o, i) },
			OnKick: r.Send, Flush: r.Flush}, &o.Mail.LinkThreads[i]); err != nil {
			return nil, err
		}
	}
	if err := start(Options{Peers: control.Peers, OnTick: control.Tick, OnBeat: control.Beat, OnKick: control.Send},
		&o.Mail.Kicker); err != nil {
		return nil, err
	}
	n.stopTicks = startTicks(o.Timing.BeatInterval(), n.loops...)
	listener.serve(n.loopOf)
	control.kickLinkThreads() // so that they dial before their first tick
	return n, nil
}

// ownLinkThread names the calling thread, and pins it if it has a CPU. A node's only link thread
// gets no name unless it is pinned, to avoid the cost of thread.Own.
func ownLinkThread(o *NodesOptions, i int) {
	if len(o.CPUs) == 0 && len(o.Mail.LinkThreads) == 1 {
		return
	}
	thread.Own(thread.Replication, i)
	if i < len(o.CPUs) {
		if err := thread.Pin(o.CPUs[i]); err != nil {
			o.Log.Warn("a replication thread stays unpinned", "thread", i, "cpu", o.CPUs[i],
				"error", err)
		}
	}
}

// loopOf returns the loop that runs a shard's links, or the control links.
func (n *Nodes) loopOf(shard core.ShardID) *Loop {
	threads := len(n.loops) - 1
	if shard == link.Control {
		return n.loops[threads]
	}
	return n.loops[core.LinkThreadOf(shard, threads)]
}

// Busy returns the time that the busiest link thread has spent working. Each call adds the time of
// the thread that was busiest since the previous call, so the result grows by one second per second
// while any link thread is saturated.
func (n *Nodes) Busy() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	var most time.Duration
	for i, before := range n.counted {
		n.counted[i] = n.loops[i].Busy()
		most = max(most, n.counted[i]-before)
	}
	n.busy += most
	return n.busy
}

// Stalled returns the longest time for which a thread has not handled a tick. Any thread may call it.
func (n *Nodes) Stalled() (longest time.Duration) {
	for _, l := range n.loops {
		longest = max(longest, time.Duration(l.ticksMissed.Load())*link.PingInterval)
	}
	return longest
}

// Stop sends the messages that the shards have queued, and closes every connection. The control
// links close last, because other nodes then consider this node down.
func (n *Nodes) Stop() (err error) {
	n.listener.close()
	for _, l := range n.loops {
		err = errors.Join(err, l.Stop())
	}
	call(n.stopTicks)
	return err
}
