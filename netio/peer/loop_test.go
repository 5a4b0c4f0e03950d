package peer

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// testNode is a node that stores nothing. It checks each batch's frames and acks it immediately.
type testNode struct {
	t         testing.TB
	id        core.NodeID
	loop      *Loop
	listener  *listener
	stopTicks func()
	address   atomic.Pointer[string]
	clock     core.Clock
	owner     link.Owner // the node itself, or who has it inside

	// These fields are used only by the loop's thread.
	links  []*link.Link
	ship   func(n *testNode, s *link.Session) // when something can be sent
	acked  map[core.NodeID]int
	closed []error
}

const testShards = 2

func newNode(t testing.TB, id core.NodeID, ship func(*testNode, *link.Session)) *testNode {
	n := &testNode{t: t, id: id, clock: core.NewSystemClock(), ship: ship}
	n.owner = n
	n.start(1)
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *testNode) start(count uint64) {
	n.t.Helper()
	n.links, n.acked, n.closed = nil, make(map[core.NodeID]int), nil
	self := link.Self{
		Hello: link.Hello{Cluster: link.ClusterID{1}, Node: n.id,
			DirectoryID: link.DirectoryID{byte(n.id)}, Start: count, Shards: testShards,
			Credit: 32 << 20},
		Registered: func(core.NodeID) (link.Registration, bool) {
			return link.Registration{}, false
		},
	}
	loop, err := Start(Options{Peers: link.NewPeers(self, n.owner), Clock: n.clock})
	if err != nil {
		n.t.Fatal(err)
	}
	if n.listener, err = listen("127.0.0.1:0", nil, slog.New(slog.DiscardHandler)); err != nil {
		n.t.Fatal(err)
	}
	n.listener.serve(func(core.ShardID) *Loop { return loop })
	address := n.listener.socket.Addr().String()
	n.address.Store(&address)
	n.loop, n.stopTicks = loop, startTicks(link.PingInterval, loop)
}

func (n *testNode) stop() {
	if n.loop != nil {
		n.listener.close()
		if err := n.loop.Stop(); err != nil {
			n.t.Error(err)
		}
		n.stopTicks()
		n.loop = nil
	}
}

// do runs f on the node's thread and waits for it.
func (n *testNode) do(f func()) {
	done := make(chan struct{})
	n.loop.Do(func() { f(); close(done) })
	<-done
}

func (n *testNode) connect(other *testNode) {
	n.do(func() {
		n.links = append(n.links, n.add(link.Control, other), n.add(1, other))
	})
}

func (n *testNode) add(shard core.ShardID, other *testNode) *link.Link {
	l := n.loop.peers.Add(shard, other.id)
	l.Address = func() string { return *other.address.Load() }
	return l
}

// await calls ok on the node's thread until it returns true.
func (n *testNode) await(what string, ok func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		var yes bool
		var closed []error
		n.do(func() { yes, closed = ok(), n.closed })
		if yes {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("node %d: %s does not come; connections ended with %v", n.id, what, closed)
		}
	}
}

func (n *testNode) Opened(s *link.Session) {
	if s.Dialed() && s.Shard() != link.Control && n.ship != nil {
		n.ship(n, s)
	}
}
func (n *testNode) Pinged(*link.Session, *link.Ping) {}
func (n *testNode) Allocate(_ *link.Session, _ core.ShardID, head, body int) []byte {
	return make([]byte, head+body)
}
func (n *testNode) Batch(s *link.Session, b *link.Batch) {
	if want := frameOf(int(b.Entries.At(0).Bytes)); !bytes.Equal(b.Frames, want) {
		n.t.Errorf("a frame of %d bytes has changed on its way", len(want))
	}
	s.Ack(b.Sequence, b.Cost)
}
func (n *testNode) Message(s *link.Session, m *link.Message) { s.Release(m.From.Shard, m.Cost) }
func (n *testNode) Acked(s *link.Session, a *link.Ack) {
	n.acked[s.Peer().Node] += a.Sequences.Len()
	if n.ship != nil {
		n.ship(n, s)
	}
}
func (n *testNode) Closed(_ *link.Session, err error) { n.closed = append(n.closed, err) }

// frames is the test data. Each batch is a prefix of it.
var frames = func() []byte {
	b := make([]byte, 17<<20)
	for i := range b {
		b[i] = byte(i ^ i>>8 ^ i>>16)
	}
	return b
}()

func frameOf(size int) []byte { return frames[:size] }

// Three nodes exchange batches of all sizes. One restarts at another address, and they reconnect.
func TestThreeNodes(t *testing.T) {
	sizes := []int{0, 1, 100, 4 << 10, 64 << 10, 300 << 10, 5 << 20, core.BatchBytesMax}
	ship := func(n *testNode, s *link.Session) { // all sizes at first, then one for each ack
		next := sizes
		if at := n.acked[s.Peer().Node]; at > 0 {
			next = sizes[at%4:][:1]
		}
		for _, size := range next {
			s.SendBatch(1, []link.Entry{{Partition: 17, Bytes: uint32(size)}},
				[][]byte{frameOf(size)})
		}
	}
	var nodes []*testNode
	for id := range core.NodeID(3) {
		nodes = append(nodes, newNode(t, id+1, ship))
	}
	for _, n := range nodes {
		for _, other := range nodes {
			if n != other {
				n.connect(other)
			}
		}
	}
	talk := func() {
		t.Helper()
		for _, n := range nodes {
			for _, other := range nodes {
				if n == other {
					continue
				}
				before := 0
				n.do(func() { before = n.acked[other.id] })
				n.await("an answer", func() bool { return n.acked[other.id] > before+3*len(sizes) })
				n.await("life", func() bool {
					return n.loop.peers.Liveness.Alive(other.id, n.clock.Monotonic())
				})
			}
		}
	}
	talk()
	nodes[2].stop()
	for _, n := range nodes[:2] {
		n.await("death", func() bool {
			return !n.loop.peers.Liveness.Alive(3, n.clock.Monotonic())
		})
		n.await("a reason", func() bool { return n.links[len(n.links)-1].Err() != nil })
	}
	n := nodes[0]
	n.do(func() {
		for _, l := range n.links[:testShards] { // to node 2
			n.loop.peers.Remove(l)
		}
	})
	n.await("the end of its links", func() bool { return n.links[0].Session() == nil })
	n.links = n.links[testShards:]
	n.connect(nodes[1])
	nodes[2].start(2)
	nodes[2].connect(nodes[0])
	nodes[2].connect(nodes[1])
	talk()
}

// Invalid input from an unknown client closes only that client's connection.
func TestInvalidInputClosesOnlyItsOwnConnection(t *testing.T) {
	n := newNode(t, 1, nil)
	socket, err := net.Dial("tcp", *n.address.Load())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if _, err := socket.Write([]byte("GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	n.await("the end", func() bool { return len(n.closed) == 1 })
	var response bytes.Buffer
	if _, err := response.ReadFrom(socket); err != nil ||
		!bytes.Contains(response.Bytes(), []byte("invalid data on a connection")) {
		t.Errorf("the stranger reads %q, %v", response.Bytes(), err)
	}
}

func TestBusyTimeCountsEvents(t *testing.T) {
	const work = 2 * time.Millisecond
	n := newNode(t, 1, nil)
	before := n.loop.Busy()
	n.do(func() { time.Sleep(work) })
	n.do(func() {}) // the first event has been counted once the next one runs
	if busy := n.loop.Busy() - before; busy < work {
		t.Errorf("an event of %v added %v to the busy time", work, busy)
	}
}

func TestPortInUse(t *testing.T) {
	n := newNode(t, 1, nil)
	if _, err := ConnectNodes(NodesOptions{Listen: *n.address.Load()}); err == nil {
		t.Fatal("two loops listen on one port")
	}
}

// A process that is exiting may still accept a connection, and then reset it. The link must not wait
// for the handshake to time out, because only its next attempt shows that the process is gone.
func TestConnectionResetBeforeHelloIsLost(t *testing.T) {
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	socket, err := net.DialTCP("tcp", nil, server.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := server.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(accepted.SetLinger(0), accepted.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := socket.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("the read returned %v, want a reset", err)
	}

	n := newNode(t, 1, nil)
	c := &conn{}
	n.do(func() {
		c.link = n.loop.peers.Add(link.Control, 2)
		c.link.Address = func() string { return "" } // the loop's own attempts fail
	})
	if err := n.loop.enroll(socket, c); err != nil {
		t.Fatal(err)
	}
	n.do(func() {
		if len(n.closed) != 1 || !errors.Is(n.closed[0], link.ErrLost) {
			t.Errorf("connections ended with %v, want one that was lost", n.closed)
		}
	})
}
