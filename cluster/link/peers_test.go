package link

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

var errTest = errors.New("no way there")

func TestRedialsSlowDownAndRecover(t *testing.T) {
	self, l, now := testSelf(1), &Link{Node: 2}, int64(1e9)
	wait := func() time.Duration { // returns the delay before the next dial
		for began := now; ; now += 1e6 {
			if l.Tick(now) {
				return time.Duration(now - began)
			}
		}
	}
	var waits []time.Duration
	for range 7 {
		waits = append(waits, wait())
		if l.Tick(now + 1e12) {
			t.Fatal("dials again while it dials")
		}
		l.Failed(now, errTest)
	}
	ms := time.Millisecond
	if want := []time.Duration{0, 50 * ms, 100 * ms, 200 * ms, 400 * ms, 800 * ms,
		time.Second}; !slices.Equal(waits, want) {
		t.Errorf("waits are %v, want %v", waits, want)
	}
	if l.Err() != errTest {
		t.Errorf("it says %v", l.Err())
	}
	// Only a connection that completes its handshake resets the backoff.
	wait()
	l.Dialed(self, &testConn{}, &testOwner{}).Lost()
	if got := wait(); got != time.Second {
		t.Errorf("after a connection that did not open it waits %v", got)
	}
	s := l.Dialed(self, &testConn{}, &testOwner{})
	if l.Session() != nil {
		t.Error("a connection without HELLO is given out")
	}
	s.Receive(AppendHello(nil, &testSelf(2).Hello))
	if l.Session() != s || l.Tick(now) || l.Err() != nil {
		t.Error("an open connection is not used")
	}
	s.Lost()
	if l.Session() != nil {
		t.Error("a lost connection is given out")
	}
	if got := wait(); got != 50*ms {
		t.Errorf("after a connection that was open it waits %v", got)
	}
	if l.Err() != ErrLost {
		t.Errorf("after a lost connection it says %v", l.Err())
	}
}

// call simulates an incoming connection from a shard of another node, and returns p's end of it.
func call(p *Peers, node core.NodeID, shard core.ShardID) (*testConn, *Session) {
	conn, hello := &testConn{}, testSelf(node).Hello
	hello.Link = shard
	s := p.Accept(conn)
	s.Receive(AppendHello(nil, &hello))
	return conn, s
}

// A new connection from a shard replaces its old one. Those from the node's other shards stay open.
func TestNewerConnectionReplacesTheOlder(t *testing.T) {
	p := NewPeers(*testSelf(2), &testOwner{})
	older, _ := call(p, 1, Control)
	second, _ := call(p, 1, 1)
	third, _ := call(p, 3, Control)
	newer, _ := call(p, 1, Control)
	if !older.closed || second.closed || third.closed || newer.closed {
		t.Errorf("closed are %v %v %v %v", older.closed, second.closed, third.closed, newer.closed)
	}
}

// A heartbeat timeout closes all connections to that node, since they would otherwise wait for
// TCP's retransmission backoff. Connections to other nodes stay open. If the heartbeat connection
// breaks without timing out, no other connection is closed.
func TestHeartbeatTimeoutClosesAllConnections(t *testing.T) {
	for _, silent := range []bool{true, false} {
		p := NewPeers(*testSelf(2), &testOwner{})
		p.Tick(1e9, nil)
		pulse, s := call(p, 1, Control)
		second, _ := call(p, 1, 1)
		own, other := &testConn{}, &testConn{}
		p.Dialed(p.Add(1, 1), own).Receive(AppendHello(nil, &testSelf(1).Hello))
		p.Dialed(p.Add(1, 3), other).Receive(AppendHello(nil, &testSelf(3).Hello))
		if silent {
			for now := int64(1e9); s.Open(); now += int64(PingInterval) {
				s.Tick(now)
			}
		} else {
			s.Lost()
		}
		if pulse.closed != silent || second.closed != silent || own.closed != silent ||
			other.closed {
			t.Errorf("silent %v: closed are %v %v %v %v", silent, pulse.closed, second.closed,
				own.closed, other.closed)
		}
	}
}

func TestRemovedLinks(t *testing.T) {
	p := NewPeers(*testSelf(2), &testOwner{})
	l, dialing, conn := p.Add(0, 1), p.Add(0, 3), &testConn{}
	dials := 0
	count := func(*Link) { dials++ }
	p.Tick(1e9, count)
	p.Dialed(l, conn).Receive(AppendHello(nil, &testSelf(1).Hello))
	p.Remove(l)
	p.Remove(dialing)
	if !conn.closed || p.Dialed(dialing, &testConn{}) != nil {
		t.Error("a removed link goes on")
	}
	if p.Tick(9e9, count); dials != 2 {
		t.Errorf("dialed %d times, 2 before the links were removed", dials)
	}
}

func TestAcceptedConnectionsAreBounded(t *testing.T) {
	p := NewPeers(*testSelf(2), &testOwner{})
	for range AcceptedMax {
		if p.Accept(&testConn{}) == nil {
			t.Fatal("refused too early")
		}
	}
	if p.Accept(&testConn{}) != nil {
		t.Error("one too many is accepted")
	}
	for i := range 200 { // none of them ever sends HELLO
		p.Tick(int64(1e9)+int64(i)*int64(PingInterval), nil)
	}
	if p.Accept(&testConn{}) == nil {
		t.Error("silent strangers keep their places")
	}
}

func TestAliveNeedsBothDirections(t *testing.T) {
	p := NewPeers(*testSelf(2), &testOwner{})
	now := int64(1e9)
	tick := func(after time.Duration) { now += int64(after); p.Tick(now, func(*Link) {}) }
	alive := func(when string, heard, both bool) {
		t.Helper()
		if got := slices.Contains(p.Liveness.AppendHeard(nil, now), 1); got != heard {
			t.Errorf("%s: heard is %v", when, got)
		}
		if got := p.Liveness.Alive(1, now); got != both {
			t.Errorf("%s: alive is %v", when, got)
		}
	}
	hears := AppendPing(nil, &Ping{Heard: []core.NodeID{2, 3}})
	deaf := AppendPing(nil, &Ping{Heard: []core.NodeID{3}})

	tick(0)
	call(p, 1, 1)
	alive("with a second shard's connection", false, false)
	_, s := call(p, 1, Control)
	alive("before the first ping", true, false)
	s.Receive(hears)
	alive("when it hears us", true, true)
	s.Receive(deaf)
	alive("when it hears us no more", true, false)
	s.Receive(hears)

	s.Lost()
	alive("after its connection broke", true, true)
	tick(HeartbeatTimeout - 1)
	alive("a moment before the silence is over", true, true)
	tick(1)
	alive("after it", false, false)

	_, s = call(p, 1, Control)
	s.Receive(hears)
	s.Lost()
	l := p.Add(0, 1)
	p.Tick(now, func(*Link) {})
	p.Failed(l, errTest)
	alive("when its address does not answer", true, true)
	p.Failed(l, syscall.ECONNREFUSED)
	alive("when nobody listens there", false, false)

	_, s = call(p, 1, Control)
	s.Receive(hears)
	p.Failed(l, syscall.ECONNREFUSED)
	alive("when nobody listens and a connection stands", true, true)
	s.Receive(AppendRejection(nil, &Rejection{Reason: ReasonTimeout}))
	alive("when it closes because it hears nothing", true, false)

	_, s = call(p, 1, Control)
	s.Receive(hears)
	for range HeartbeatTimeout/PingInterval + 1 {
		tick(PingInterval)
	}
	if s.Open() {
		t.Fatal("a silent pulse stays open")
	}
	alive("after a silence", false, false)
}

// A flood of made-up node IDs does not evict live nodes from the liveness table.
func TestTrackedNodesAreBounded(t *testing.T) {
	p := NewPeers(*testSelf(5000), &testOwner{})
	p.Tick(1e9, nil)
	call(p, 4000, Control)
	for id := range core.NodeID(NodesMax + 10) {
		call(p, id+1, Control)
	}
	heard := p.Liveness.AppendHeard(nil, 1e9)
	if len(heard) != NodesMax || !slices.Contains(heard, 4000) {
		t.Errorf("%d nodes are heard", len(heard))
	}
	p.Tick(1e9+int64(PingInterval), nil) // a ping that lists them all stays within its size limit
}

// A broken connection is redialed immediately. If that is rejected, the node's exit is reported
// once. When the node connects again, this one dials back without waiting for its backoff.
func TestNodeLossAndReturnAreNoticedBetweenTicks(t *testing.T) {
	p := NewPeers(*testSelf(2), &testOwner{})
	ends, dials := 0, 0
	p.OnExit = func(core.NodeID) { ends++ }
	reject := func(l *Link) { dials++; p.Failed(l, syscall.ECONNREFUSED) }
	want := func(when string, wantDials, wantEnds int) {
		t.Helper()
		if p.Redial(reject); dials != wantDials || ends != wantEnds {
			t.Fatalf("%s: %d dials and %d ends", when, dials, ends)
		}
	}
	p.Add(Control, 1)
	p.Tick(1e9, reject)
	want("before the node was ever there", 1, 0)
	_, s := call(p, 1, Control)
	want("when it has connected", 2, 0)
	s.Lost()
	want("when its connection broke", 3, 1)
	p.Tick(1.2e9, reject)
	want("later", 4, 1)
	for range 10 {
		call(p, 1, Control)
		p.Redial(reject)
	}
	want("when it connects again and again", 4+redialsPerTick, 1)
}

// Node 1's data directory was replaced, but node 2's metadata is stale and still has the old
// directory ID. Node 2 must accept the new ID if node 1's metadata is newer than its own, and
// reject it otherwise.
func TestNewerMetadataDecidesAboutAReplacedNode(t *testing.T) {
	self := testSelf(2)
	self.Registered = func(core.NodeID) (Registration, bool) {
		return Registration{DirectoryID: DirectoryID{99}, Epoch: 10}, true
	}
	for epoch, rejected := range map[uint64]bool{0: true, 10: true, 11: false} {
		peer := testSelf(1).Hello
		if peer.Epoch = epoch; (self.Check(&peer) != nil) != rejected {
			t.Errorf("another folder with metadata of epoch %d: %v", epoch, self.Check(&peer))
		}
	}
}
