package loop

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const testCredit = 64 << 10

// membersView is a fake metadata view that lists only the cluster's nodes, numbered from 1.
type membersView struct {
	core.View
	brokers []core.Broker
}

func members(n int) *membersView {
	v := &membersView{}
	for id := 1; id <= n; id++ {
		v.brokers = append(v.brokers, core.Broker{ID: core.NodeID(id),
			DirectoryID: [16]byte{byte(id)},
			Listeners:   []core.Listener{{Name: core.ListenerNodes, Address: "there"}}})
	}
	return v
}

func (v *membersView) Level() core.Level      { return core.LevelNewest }
func (v *membersView) Epoch() uint64          { return 1 }
func (v *membersView) ClusterID() string      { return strings.Repeat("ab", 16) }
func (v *membersView) Brokers() []core.Broker { return v.brokers }

// linkEnd is a fake node with one shard, and also acts as that shard's replicator. Its rings have
// only two slots.
type linkEnd struct {
	*peerLinks
	t      *testing.T
	nodes  mail.Nodes
	router *peer.Router
	memory *arena.Arena

	connected    bool
	heard, acked int
	next         byte // the first byte of the next batch or message
	unacked      []replica.Delivery
}

func (e *linkEnd) Kick()                                 {}
func (e *linkEnd) Connected(core.NodeID, int)            { e.connected = true }
func (e *linkEnd) Disconnected(core.NodeID)              { e.connected = false }
func (e *linkEnd) MarkAlive(core.NodeID)                 { e.heard++ }
func (e *linkEnd) Acked(_ core.NodeID, s link.Sequences) { e.acked += s.Len() }
func (e *linkEnd) Message(m *link.Message) error         { e.arrived(m.Body[0]); return nil }
func (e *linkEnd) Received(d replica.Delivery, b *link.Batch) {
	e.arrived(b.Frames[0])
	e.unacked = append(e.unacked, d)
}

func (e *linkEnd) arrived(number byte) {
	if number != e.next {
		e.t.Fatalf("%d comes where %d belongs", number, e.next)
	}
	e.next++
}

func (e *linkEnd) ackAll() {
	for i := range e.unacked {
		e.Ack(&e.unacked[i])
	}
	e.unacked = e.unacked[:0]
}

// pipe is one direction of a connection.
type pipe struct {
	core.Conn
	bytes []byte
	to    *link.Session
}

func (p *pipe) Buffered() int        { return 0 }
func (p *pipe) Close()               {}
func (p *pipe) Write(b []byte) error { p.bytes = append(p.bytes, b...); return nil }
func (p *pipe) Writev(list [][]byte) error {
	for _, b := range list {
		p.bytes = append(p.bytes, b...)
	}
	return nil
}

// linkPair is two nodes, of which the first replicates to the second.
type linkPair struct {
	ends  [2]*linkEnd
	pipes []*pipe
	slabs *arena.Local
	now   int64
	sent  byte
}

func newLinkPair(t *testing.T) *linkPair {
	slabs, err := arena.NewLocal(2 << 20)
	if err != nil {
		t.Fatal(err)
	}
	slabs.Poison()
	p, log := &linkPair{slabs: slabs}, slog.New(slog.DiscardHandler)
	for i := range p.ends {
		e, id := &linkEnd{t: t}, core.NodeID(i+1)
		if e.memory, err = arena.New(2 << 20); err != nil {
			t.Fatal(err)
		}
		e.nodes.Credit, e.nodes.Shards = testCredit, []mail.NodesLink{{
			Out: ring.NewSPSC[mail.Message](64), In: ring.NewSPSC[mail.Message](64),
			Sent: []*mail.Packets{mail.NewPackets(2)}, Received: mail.NewPackets(2),
			Arena: e.memory, Shard: e, Waker: e}}
		e.nodes.LinkThreads = []mail.Kicker{e}
		e.nodes.Members.Publish(members(2))
		e.nodes.Clock = &core.ClusterClock{Machine: systemClock{time.Now()}, SkewMax: time.Hour}
		e.router = peer.NewRouter(peer.NodesOptions{Node: id, DirectoryID: [16]byte{byte(id)},
			Mail: &e.nodes, Clock: stoppedClock{}, Log: log})
		e.peerLinks, p.ends[i] = newPeerLinks(link.Address{Node: id}, &e.nodes, new(handoff), log), e
	}
	t.Cleanup(func() { // each asserts that all its slabs were released
		_, _, _ = slabs.Close(), p.ends[0].memory.Close(), p.ends[1].memory.Close()
	})
	p.tick(3)
	return p
}

func (p *linkPair) tick(times int) {
	for range times {
		p.now += int64(link.PingInterval)
		for i, e := range p.ends {
			dial := func(l *link.Link) {
				there, back := &pipe{}, &pipe{}
				there.to, back.to = p.ends[1-i].router.PeersOf(l.Shard).Accept(back),
					e.router.PeersOf(l.Shard).Dialed(l, there)
				p.pipes = append(p.pipes, there, back)
			}
			e.router.Tick()
			e.router.Peers.Tick(p.now, dial)
			e.router.Replication[0].Send()
			e.router.Replication[0].Peers.Tick(p.now, dial)
		}
		p.move()
	}
}

// move runs turns on all simulated threads, more than enough to transfer as many packets as the
// flow-control credit allows.
func (p *linkPair) move() {
	for range 200 {
		for _, e := range p.ends {
			e.receive(e)
			e.flush()
			e.router.Send()
			e.router.Replication[0].Send()
			e.router.Replication[0].Flush()
		}
		for _, w := range p.pipes {
			w.to.Receive(w.bytes)
			w.to.Flush()
			w.bytes = w.bytes[:0]
		}
	}
}

// ship sends a batch and then a message.
func (p *linkPair) ship() bool {
	to, slab := link.Address{Node: 2}, p.slabs.Get(1000)
	slab.Bytes[0] = p.sent
	if !p.ends[0].SendBatch(to, []link.Entry{{Bytes: 1000}}, slab.Bytes[:1000], slab) {
		slab.Release()
		return false
	}
	p.sent += 2
	return p.ends[0].Send(to, 0x10, []byte{p.sent - 1})
}

func TestLinksKeepOrderAndCreditThroughFullRings(t *testing.T) {
	p := newLinkPair(t)
	from, to := p.ends[0], p.ends[1]
	for range 3 {
		batches := 0
		for from.acked = 0; p.ship(); {
			batches++
		}
		// Raft messages use the control link, which has its own flow-control credit.
		raft := mail.Message{Kind: mail.MessageConsensus, To: mail.Address{Node: 2},
			Body: make([]byte, testCredit/2)}
		from.rings.Out.Push(raft)
		before := to.rings.In.Len()
		if p.move(); to.rings.In.Len() != before+1 {
			t.Error("a message of the metadata group waits for batches to be acked")
		}
		for range 64 {
			to.rings.In.Pop()
		}
		if batches < 40 || batches > 64 || len(to.unacked) != batches || to.next != p.sent {
			t.Fatalf("%d batches had credit, %d have arrived", batches, len(to.unacked))
		}
		to.ackAll()
		if p.tick(1); from.acked != batches {
			t.Fatalf("%d of %d batches are acked", from.acked, batches)
		}
	}
}

func TestLinksAllocateNothing(t *testing.T) {
	p := newLinkPair(t)
	if n := testing.AllocsPerRun(20, func() {
		p.ship()
		p.move()
		p.ends[1].Respond(link.Address{Node: 1}, 0x11, []byte{p.ends[0].next})
		p.ends[1].ackAll()
		p.move()
	}); n != 0 || p.ends[0].acked != 21 || p.ends[0].next != 21 {
		t.Errorf("%v allocations for each of %d acked batches", n, p.ends[0].acked)
	}
}

func TestAckOfALostConnectionIsDropped(t *testing.T) {
	p := newLinkPair(t)
	p.ship()
	p.move()
	for _, w := range p.pipes {
		w.to.Lost()
	}
	p.tick(3)
	p.ship() // has the same sequence
	p.move()
	for i := range 2 {
		p.ends[1].Ack(&p.ends[1].unacked[i])
		if p.move(); p.ends[0].acked != i {
			t.Errorf("after the ack of connection %d, %d batches count", i+1, p.ends[0].acked)
		}
	}
}

func TestRemovedAndReplacedNodesAreCutOff(t *testing.T) {
	replaced := members(2)
	replaced.brokers[1].DirectoryID[1]++
	for name, view := range map[string]core.View{"removed": members(1), "replaced": replaced} {
		p := newLinkPair(t)
		one, two := p.ends[0], p.ends[1]
		heard := one.heard
		if heard == 0 || !one.connected || !two.connected {
			t.Fatal("members do not hear each other")
		}
		one.nodes.Members.Publish(view)
		if p.tick(20); one.connected || two.connected || one.heard != heard {
			t.Errorf("a %s node still takes part in replication", name)
		}
	}
}

// A node that is rejected because of its directory ID does not give up immediately. A single
// rejection may come from a peer that does not know yet that the directory was replaced.
func TestRejectedDirectoryStopsANodeOnlyIfNoPeerAdmitsIt(t *testing.T) {
	p, other := newLinkPair(t), members(2)
	other.brokers[1].DirectoryID[1]++
	p.ends[0].nodes.Members.Publish(other)
	rejectedAfter := func(ticks int) (rejected bool) {
		p.tick(ticks)
		in := p.ends[1].rings.In
		for m, ok := in.Pop(); ok; m, ok = in.Pop() {
			rejected = rejected || m.Kind == mail.MessageRejected
		}
		return rejected
	}
	if early, late := rejectedAfter(3), rejectedAfter(30); early || !late {
		t.Errorf("refused at once: %v; in the end: %v", early, late)
	}
}
