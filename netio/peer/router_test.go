package peer

import (
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// routerNet connects routers by address, without sockets or shards.
type routerNet struct {
	at    map[string]*routerNode
	nodes []*routerNode
	wires []*wire
	now   int64
	// timing is for the nodes that start next.
	timing core.FailureTiming
}

// processClock counts from the start of a process, like core.SystemClock.
type processClock struct {
	testClock
	net       *routerNet
	startedAt int64
}

func (c *processClock) Monotonic() int64 { return c.net.now - c.startedAt + 1 }

type routerNode struct {
	*Router
	mail     mail.Nodes
	reported map[mail.MessageKind]bool
}

func (*routerNode) Kick() {}

// wire is one direction of a connection.
type wire struct {
	core.Conn
	to     *link.Session
	bytes  []byte
	writes int
	cut    bool // drops all bytes
}

func (w *wire) Buffered() int        { return 0 }
func (w *wire) Close()               {}
func (w *wire) Write(b []byte) error { return w.Writev([][]byte{b}) }

func (w *wire) Writev(list [][]byte) error {
	if w.writes++; !w.cut {
		w.bytes = append(w.bytes, slices.Concat(list...)...)
	}
	return nil
}

// clusterView is metadata with nodes 1, 2 and so on.
type clusterView struct {
	core.View
	id      string
	brokers []core.Broker
	retired byte // the node whose data directory was given up
}

func viewOf(id string, addresses ...string) *clusterView {
	v := &clusterView{id: strings.Repeat(id, 32)}
	for i, address := range addresses {
		v.brokers = append(v.brokers, core.Broker{ID: core.NodeID(i + 1), DirectoryID: [16]byte{byte(i + 1)},
			Listeners: []core.Listener{{Name: core.ListenerNodes, Address: address}}})
	}
	return v
}

func (v *clusterView) Epoch() uint64            { return 1 }
func (v *clusterView) Level() core.Level        { return core.LevelNewest }
func (v *clusterView) ClusterID() string        { return v.id }
func (v *clusterView) Brokers() []core.Broker   { return v.brokers }
func (v *clusterView) Retired(of [16]byte) bool { return of[0] == v.retired }

func (w *routerNet) start(id core.NodeID, address string, view core.View, seeds ...string) *routerNode {
	n := &routerNode{reported: map[mail.MessageKind]bool{}}
	n.mail.Credit = 1 << 20
	n.mail.Clock = &core.ClusterClock{Machine: &testClock{}, SkewMax: time.Minute}
	n.mail.Shards = []mail.NodesLink{{Out: ring.NewSPSC[mail.Message](64),
		In: ring.NewSPSC[mail.Message](64), Sent: []*mail.Packets{mail.NewPackets(128)},
		Received: mail.NewPackets(2), Shard: n, Waker: n}}
	n.mail.LinkThreads = []mail.Kicker{n}
	n.mail.Members.Publish(view)
	n.Router = NewRouter(NodesOptions{Node: id, DirectoryID: [16]byte{byte(id)}, Seeds: seeds,
		Timing: w.timing, Clock: &processClock{net: w, startedAt: w.now},
		Mail: &n.mail, Log: slog.New(slog.DiscardHandler)})
	if w.at == nil {
		w.at = map[string]*routerNode{}
	}
	w.at[address], w.nodes = n, append(w.nodes, n)
	return n
}

func (w *routerNet) pass(ticks int) {
	for range ticks {
		w.now += int64(link.PingInterval)
		for _, n := range w.nodes {
			n.Beat()
			n.Tick()
			n.Peers.Tick(w.now, func(l *link.Link) { w.dial(n, l) })
			n.Replication[0].Send()
			n.Replication[0].Peers.Tick(w.now, func(l *link.Link) { w.dial(n, l) })
		}
		for slices.ContainsFunc(w.wires, func(c *wire) bool { return len(c.bytes) > 0 }) {
			for _, c := range w.wires {
				b := c.bytes
				c.bytes = nil
				c.to.Receive(b)
				c.to.Flush()
			}
		}
		for _, n := range w.nodes {
			in := n.mail.Shards[0].In
			for m, ok := in.Pop(); ok; m, ok = in.Pop() {
				n.reported[m.Kind] = true
			}
		}
	}
}

func (w *routerNet) dial(from *routerNode, l *link.Link) {
	to := w.at[l.Address()]
	if to == nil {
		from.PeersOf(l.Shard).Failed(l, syscall.ECONNREFUSED)
		return
	}
	there, back := &wire{}, &wire{}
	there.to, back.to = to.PeersOf(l.Shard).Accept(back), from.PeersOf(l.Shard).Dialed(l, there)
	w.wires = append(w.wires, there, back)
}

func TestMembersAreFoundAtTheSeeds(t *testing.T) {
	for name, addresses := range map[string][]string{"new": {"x", "y", "z"}, "swapped": {"b", "c", "a"}} {
		var w routerNet
		for i, address := range addresses {
			w.start(core.NodeID(i+1), address, viewOf("1", "a", "b", "c"), addresses...)
		}
		w.pass(2 * searchTicks)
		first := w.nodes[0].controlLink(2).Session()
		w.pass(2 * searchTicks)
		for i, n := range w.nodes {
			for _, l := range n.links {
				if l.Shard == link.Control && l.Session() == nil {
					t.Errorf("%s addresses: node %d is not connected to node %d", name, i+1, l.Node)
				}
			}
		}
		if first == nil || !first.Open() {
			t.Errorf("%s addresses: the connection from node 1 to node 2 did not last", name)
		}
	}
}

func TestUnknownNodeDoesNotStopAMember(t *testing.T) {
	for _, id := range []core.NodeID{1, 2, 7} {
		var w routerNet
		member := w.start(1, "a", viewOf("1", "a", "b"))
		w.start(id, "b", viewOf("2"))
		if w.pass(2 * admissionTicks); member.reported[mail.MessageRejected] ||
			member.reported[mail.MessageExpelled] || len(member.warned) == 0 {
			t.Errorf("stranger %d: the member was told %v and warned of %v", id, member.reported, member.warned)
		}
	}
}

func TestEmptyNodeWithoutSeedsJoinsTheClusterThatExpectsIt(t *testing.T) {
	for id, want := range map[core.NodeID]mail.MessageKind{1: mail.MessageJoin, 7: mail.MessageBootstrap} {
		var w routerNet
		view := viewOf("1", "a", "b")
		view.brokers[0].Vacant = true
		w.start(2, "b", view, "a")
		empty := w.start(id, "a", viewOf(""))
		for range 2 * bootstrapAloneTicks {
			if w.pass(1); empty.reported[mail.MessageJoin] || empty.reported[mail.MessageBootstrap] {
				break
			}
		}
		if !empty.reported[want] || empty.reported[mail.MessageJoin] && empty.reported[mail.MessageBootstrap] {
			t.Errorf("node %d at the address of node 1 was told %v, want %v", id, empty.reported, want)
		}
	}
}

func TestOnlyAClusterOfOneWithoutSeedsStopsForTheClusterThatExpectsIt(t *testing.T) {
	for name, c := range map[string]struct {
		view  *clusterView
		seeds []string
		stops bool
	}{
		"alone":            {viewOf("2", "a"), nil, true},
		"established":      {viewOf("2", "a"), nil, false},
		"its own seed":     {viewOf("2", "a"), []string{"a"}, true},
		"with other seeds": {viewOf("2", "a"), []string{"a", "x"}, false},
		"with a member":    {viewOf("2", "a", "x"), nil, false},
	} {
		var w routerNet
		member := w.start(2, "b", viewOf("1", "a", "b"))
		second := w.start(1, "a", c.view, c.seeds...)
		if name != "established" {
			second.options.OnSecondCluster = func(string) error { return nil }
		}
		if w.pass(10); second.reported[mail.MessageExpelled] != c.stops || member.reported[mail.MessageExpelled] {
			t.Errorf("%s: the second cluster was told %v, and the first %v", name, second.reported, member.reported)
		}
	}
}

func TestRunningNodeIsExpelled(t *testing.T) {
	removed, cloned := viewOf("1", "a"), viewOf("1", "a", "b")
	removed.retired = 2
	cloned.brokers[1].Token = core.StartToken{Start: 1, Value: 9}
	for kind, view := range map[mail.MessageKind]core.View{mail.MessageRetired: removed, mail.MessageExpelled: cloned} {
		var w routerNet
		one, two := w.start(1, "a", viewOf("1", "a", "b")), w.start(2, "b", viewOf("1", "a", "b"))
		w.pass(5)
		early := two.reported[kind]
		one.mail.Members.Publish(view)
		if w.pass(5); early || !two.reported[kind] || one.reported[kind] {
			t.Errorf("message %v: node 1 was told %v, and node 2 %v", kind, one.reported, two.reported)
		}
	}
}

// connectedPair returns two members whose links are open.
func connectedPair(t *testing.T) (w *routerNet, one *routerNode) {
	w = new(routerNet)
	one = w.start(1, "a", viewOf("1", "a", "b"))
	w.start(2, "b", viewOf("1", "a", "b"))
	if w.pass(5); len(one.Replication[0].open) != 2 {
		t.Fatalf("%d replication links are open, want 2", len(one.Replication[0].open))
	}
	return w, one
}

func TestBacklogLeavesInOneWrite(t *testing.T) {
	w, one := connectedPair(t)
	r, sent := one.Replication[0], one.mail.Shards[0].Sent[0]
	for range 100 {
		sent.Put(mail.Packet{Kind: mail.PacketBatch, Connection: r.bySession[r.links[0].Session()].id,
			Entries: []link.Entry{{Bytes: 1000}}, Body: frameOf(1000)})
	}
	sent.Flush()
	for _, c := range w.wires {
		c.writes = 0
	}
	r.Send()
	writes, bytes := 0, 0
	for _, c := range w.wires {
		writes, bytes = writes+c.writes, bytes+len(c.bytes)
	}
	if want := 100 * link.BatchCost(1, 1000); writes != 1 || bytes != want {
		t.Errorf("100 batches left in %d writes of %d bytes in all, want 1 write of %d", writes, bytes, want)
	}
}

func TestHeartbeatTimeoutClosesTheReplicationLinks(t *testing.T) {
	w, one := connectedPair(t)
	open := slices.Clone(one.Replication[0].open)
	for _, c := range w.wires {
		c.cut = true
	}
	w.pass(int(link.HeartbeatTimeout/link.PingInterval) + 2)
	if slices.ContainsFunc(open, (*link.Session).Open) {
		t.Error("a replication link outlived the heartbeat connection")
	}
}
