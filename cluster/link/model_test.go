package link

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// The model simulates nodes whose shards send numbered items to every other node. Connections split
// the bytes anywhere, delay them, stall in one or both directions, and break, while nodes stop and
// restart. The test checks that acked items have arrived, that each connection preserves order and
// stays within its credit, and that two nodes consider each other alive only if traffic flows both
// ways. Once all faults are healed, every item must arrive.

const (
	modelShards  = 2
	modelSeconds = 12
)

type event struct {
	at, number int64
	do         func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].number < e[j].number
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

type world struct {
	t      *testing.T
	random *rand.Rand
	now    int64
	events events
	number int64
	nodes  []*modelNode
	cut    map[[2]core.NodeID]int64 // blocked {from, to} pairs, and since when
	healed bool
}

func (w *world) after(delay int64, do func()) {
	w.number++
	heap.Push(&w.events, event{w.now + delay, w.number, do})
}

func (w *world) run(until int64) {
	for len(w.events) > 0 && w.events[0].at <= until {
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.do()
	}
	w.now = until
}

func (w *world) between(least, most int64) int64 { return least + w.random.Int64N(most-least+1) }

// wire is one end of a connection.
type wire struct {
	node    *modelNode
	life    int
	other   *wire
	session *Session
	out     []byte
	moving  bool
	again   int64 // retransmission timeout
	closed  bool
}

func (c *wire) Write(p []byte) error {
	if !c.closed {
		c.out = append(c.out, p...)
		if len(c.out) > 2*int(c.node.peers.Self.Hello.Credit) {
			c.node.world.t.Fatalf("%d bytes wait for a peer", len(c.out))
		}
		c.move()
	}
	return nil
}

func (c *wire) Writev(ps [][]byte) error {
	for _, p := range ps {
		_ = c.Write(p)
	}
	return nil
}

func (c *wire) Buffered() int  { return max(0, len(c.out)-8<<10) }
func (c *wire) Remote() string { return "" }
func (c *wire) Close()         { c.closed = true; c.move() }
func (c *wire) gone() bool     { return c.life != c.node.life }

func (c *wire) lost() {
	if !c.closed && !c.gone() {
		c.closed = true
		c.session.Lost()
	}
}

func (c *wire) move() {
	if !c.moving && (len(c.out) > 0 || c.closed) {
		c.moving = true
		c.node.world.after(c.node.world.between(20e3, 3e6), c.arrive)
	}
}

func (c *wire) arrive() {
	c.moving = false
	w, to := c.node.world, c.other.node
	switch {
	case w.cut[[2]core.NodeID{c.node.id, to.id}] != 0 || c.other.gone() && !to.up && to.silent:
		c.moving = true
		c.again = max(200e6, 2*c.again) // retransmit with exponential backoff, like TCP
		w.after(c.again, c.arrive)
		return
	case c.other.gone() || c.other.closed:
		c.out = nil
		w.after(w.between(20e3, 1e6), func() { c.lost() })
		return
	case len(c.out) == 0 && c.closed:
		c.other.lost()
		return
	}
	c.again = 0
	n := min(len(c.out), 1+w.random.IntN(5000))
	c.other.session.Receive(c.out[:n])
	c.other.session.Flush()
	c.out = c.out[n:]
	c.move()
}

// modelNode is a simulated node. It implements Owner for its sessions.
type modelNode struct {
	world  *world
	id     core.NodeID
	life   int
	up     bool
	silent bool // it stopped without closing its connections
	slow   bool // it acks nothing
	wires  []*wire
	peers  *Peers

	streams  map[Address]*stream         // by local shard and remote node
	received map[Address]map[uint64]bool // items by sending shard; survives restarts
	order    map[*Session]*order         // arrival order on each connection
	unacked  []func()                    // callbacks that return credit
}

type order struct{ batches, messages, sent uint64 }

// stream is the sequence of items that a shard sends to a node, numbered from 1.
type stream struct {
	link       *Link
	made       uint64
	acked      map[uint64]bool
	next       uint64            // to be sent
	bySequence map[uint64]uint64 // of this connection
}

func (n *modelNode) start() {
	n.up = true
	hello := Hello{Cluster: ClusterID{1}, Node: n.id, DirectoryID: DirectoryID{byte(n.id)},
		Start: uint64(n.life), Shards: modelShards, Credit: 64 << 10}
	registered := func(id core.NodeID) (Registration, bool) {
		return Registration{DirectoryID: DirectoryID{byte(id)}}, true
	}
	n.peers = NewPeers(Self{Hello: hello, Registered: registered}, n)
	n.wires, n.order, n.unacked = nil, make(map[*Session]*order), nil
	for _, other := range n.world.nodes {
		if other == n {
			continue
		}
		n.peers.Add(Control, other.id)
		for shard := range core.ShardID(modelShards) {
			at := Address{other.id, shard}
			if n.streams[at] == nil {
				n.streams[at] = &stream{acked: make(map[uint64]bool)}
			}
			n.streams[at].link = n.peers.Add(shard, other.id)
		}
	}
	n.turn(n.life)
}

func (n *modelNode) stop(silent bool) {
	n.up, n.silent = false, silent
	n.life++
	if !silent {
		for _, c := range n.wires {
			if !c.closed {
				c.out, c.closed = nil, true
				c.move() // the kernel closes it
			}
		}
	}
}

// turn ticks the node and sends as many items as each stream can.
func (n *modelNode) turn(life int) {
	w := n.world
	if life != n.life {
		return
	}
	n.peers.Tick(w.now, n.dial)
	for _, other := range w.nodes {
		for shard := range core.ShardID(modelShards) {
			if st := n.streams[Address{other.id, shard}]; st != nil {
				n.ship(st, shard)
			}
		}
	}
	for len(n.unacked) > 0 && !n.slow && (w.healed || w.random.IntN(8) > 0) {
		i := w.random.IntN(len(n.unacked))
		n.unacked[i]()
		n.unacked = append(n.unacked[:i], n.unacked[i+1:]...)
	}
	w.after(int64(PingInterval)+w.between(-5e6, 5e6), func() { n.turn(life) })
}

func (n *modelNode) ship(st *stream, shard core.ShardID) {
	w, s := n.world, st.link.Session()
	if !w.healed {
		st.made += uint64(w.random.IntN(8))
	}
	if s == nil {
		return
	}
	for ; st.next <= st.made; st.next++ {
		if st.next == 0 || st.acked[st.next] {
			continue
		}
		frame := binary.BigEndian.AppendUint64(make([]byte, 0, 4000), st.next)
		frame = frame[:8+w.random.IntN(3000)]
		sequence, ok := s.SendBatch(shard, []Entry{{Partition: 20, Bytes: uint32(len(frame))}},
			[][]byte{frame})
		if !ok {
			break
		}
		st.bySequence[sequence] = st.next
	}
	if o := n.order[s]; s.SendMessage(shard, 0, 1, binary.BigEndian.AppendUint64(nil, o.sent+1)) {
		o.sent++
	}
}

func (n *modelNode) dial(l *Link) {
	w, life := n.world, n.life
	to := w.nodes[l.Node-1]
	if w.cut[[2]core.NodeID{n.id, to.id}] != 0 || w.cut[[2]core.NodeID{to.id, n.id}] != 0 ||
		!to.up && to.silent {
		w.after(1e9, func() {
			if life == n.life {
				n.peers.Failed(l, syscall.ETIMEDOUT)
			}
		})
		return
	}
	w.after(w.between(50e3, 5e6), func() {
		if life != n.life {
			return
		}
		if !to.up {
			n.peers.Failed(l, syscall.ECONNREFUSED)
			return
		}
		near, far := &wire{node: n, life: life}, &wire{node: to, life: to.life}
		near.other, far.other = far, near
		n.wires, to.wires = append(n.wires, near), append(to.wires, far)
		far.session = to.peers.Accept(far)
		to.order[far.session] = &order{}
		near.session = n.peers.Dialed(l, near)
		n.order[near.session] = &order{}
	})
}

func (n *modelNode) Opened(s *Session) {
	if s.Dialed() && s.Shard() != Control {
		st := n.streams[Address{s.Peer().Node, s.Shard()}]
		st.next, st.bySequence = 1, make(map[uint64]uint64)
	}
}
func (n *modelNode) Pinged(*Session, *Ping) {}
func (n *modelNode) Allocate(_ *Session, _ core.ShardID, head, body int) []byte {
	return make([]byte, head+body)
}

func (n *modelNode) Batch(s *Session, b *Batch) {
	o := n.order[s]
	if o.batches++; b.Sequence != o.batches {
		n.world.t.Fatalf("batch %d comes where %d belongs", b.Sequence, o.batches)
	}
	from := Address{s.Peer().Node, s.Shard()}
	if n.received[from] == nil {
		n.received[from] = make(map[uint64]bool)
	}
	n.received[from][binary.BigEndian.Uint64(b.Frames)] = true
	sequence, cost := b.Sequence, b.Cost
	n.unacked = append(n.unacked, func() { s.Ack(sequence, cost) })
}

func (n *modelNode) Message(s *Session, m *Message) {
	o := n.order[s]
	if o.messages++; binary.BigEndian.Uint64(m.Body) != o.messages ||
		m.From.Node != s.Peer().Node || m.To.Node != n.id {
		n.world.t.Fatalf("message %x comes where %d belongs", m.Body, o.messages)
	}
	s.Release(m.From.Shard, m.Cost)
}

func (n *modelNode) Acked(s *Session, a *Ack) {
	sequences := a.Sequences
	st := n.streams[Address{s.Peer().Node, s.Shard()}]
	for i := range sequences.Len() {
		item := st.bySequence[sequences.At(i)]
		if !n.world.nodes[s.Peer().Node-1].received[Address{n.id, s.Shard()}][item] {
			n.world.t.Fatalf("item %d is acked and has not arrived", item)
		}
		st.acked[item] = true
	}
}

func (n *modelNode) Closed(s *Session, err error) {
	var why *Rejection
	if errors.As(err, &why) && why.Reason != ReasonTimeout && why.Reason != ReasonReplaced {
		n.world.t.Fatalf("node %d, peer %d: %v", n.id, s.Peer().Node, err)
	}
}

// hurt injects one random, temporary fault.
func (w *world) hurt() {
	n, other := w.nodes[w.random.IntN(len(w.nodes))], w.nodes[w.random.IntN(len(w.nodes))]
	way := [2]core.NodeID{n.id, other.id}
	switch w.random.IntN(4) {
	case 0:
		if n != other && w.cut[way] == 0 {
			w.cut[way] = w.now
			w.after(w.between(10e6, 6e9), func() { delete(w.cut, way) })
		}
	case 1:
		if n.up {
			n.stop(w.random.IntN(2) == 0)
			w.after(w.between(10e6, 3e9), n.start)
		}
	case 2:
		n.slow = true
		w.after(w.between(10e6, 3e9), func() { n.slow = false })
	case 3:
		for _, c := range n.wires {
			if !c.closed && c.other.node == other {
				c.out, c.other.out = nil, nil
				w.after(0, func() { c.lost(); c.other.lost() })
			}
		}
	}
}

// deafMax is the longest that it may take both nodes to detect a one-way network partition. One
// node detects it after a heartbeat timeout and closes the connection. The other needs up to a
// second heartbeat timeout. The rest allows for network and tick delays.
const deafMax = 2*int64(HeartbeatTimeout) + 500e6

func (w *world) checkLives() {
	for way, since := range w.cut {
		from, to := w.nodes[way[0]-1], w.nodes[way[1]-1]
		if w.now-since < deafMax || !from.up || !to.up {
			continue
		}
		if from.peers.Liveness.Alive(to.id, w.now) || to.peers.Liveness.Alive(from.id, w.now) {
			w.t.Fatalf("no byte comes from node %d to %d for %d ms, and one of them is alive for the other",
				from.id, to.id, (w.now-since)/1e6)
		}
	}
}

func TestLinkModel(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for seed := range uint64(15) {
		w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), now: 1e9,
			cut: make(map[[2]core.NodeID]int64)}
		for i := range 2 + w.random.IntN(3) {
			w.nodes = append(w.nodes, &modelNode{world: w, id: core.NodeID(i + 1), life: 1,
				streams: make(map[Address]*stream), received: make(map[Address]map[uint64]bool)})
		}
		for _, n := range w.nodes {
			n.start()
		}
		for w.now < modelSeconds*1e9 {
			w.run(w.now + w.between(1e6, 1e9))
			w.hurt()
			w.checkLives()
		}
		w.run(w.now + 6e9) // all injected faults have expired
		w.healed = true
		w.run(w.now + healMax)
		w.checkLinks(seed)
		w.run(w.now + 10e9)
		w.checkLinks(seed)
		for _, n := range w.nodes {
			for at, st := range n.streams {
				if len(st.acked) != int(st.made) {
					t.Fatalf("seed %d: node %d has shipped %d items to node %d, %d are acked", seed,
						n.id, st.made, at.Node, len(st.acked))
				}
			}
		}
	}
}

// healMax is the longest that links may take to reconnect after the network heals: a dial that was
// in progress, the backoff after it, the next dial, and a ping in each direction.
const healMax = 3e9

func (w *world) checkLinks(seed uint64) {
	for _, n := range w.nodes {
		for at, st := range n.streams {
			if st.link.Session() == nil || !n.peers.Liveness.Alive(at.Node, w.now) {
				w.t.Fatalf(
					"seed %d: shard %d of node %d has no link to node %d, or does not take it for alive: %v",
					seed, at.Shard, n.id, at.Node, st.link.Err())
			}
		}
	}
}
