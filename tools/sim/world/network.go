package world

import (
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/cluster/link"
)

// retransmitTime is TCP's retransmission timeout.
const retransmitTime = 200e6

// network connects the nodes. Clients can reach every node during a network partition, so a deposed
// leader still gets requests.
type network struct {
	*World
	cuts     map[[2]*Node]int        // from, to: number of faults blocking that direction
	severed  [][2]*Node              // from, to: blocked for the rest of the run
	holes    map[[2]*Node]*BlackHole // from, to
	DelayMax int64
	Slow     *Node // a node with much higher latency
}

func (w *network) passes(from, to *Node) bool {
	way := [2]*Node{from, to}
	return w.cuts[way] == 0 && !to.Dark && !slices.Contains(w.severed, way)
}

func (w *network) delay(from *Node) int64 {
	if from == w.Slow {
		return w.Between(20e6, 400e6)
	}
	return w.Between(20e3, w.DelayMax)
}

// socket is one end of a connection between nodes. Bytes arrive in order, fragmented and delayed.
// There is no ordering across connections.
type socket struct {
	Node    *Node
	Other   *socket
	session *link.Session
	out     []byte
	arrived int // bytes of out that have arrived
	passing int // bytes that are passing links of limited bandwidth
	moving  bool
	closed  bool
	Writes  int64 // system calls

	control   bool // it belongs to a control link
	forgotten bool // see ForgetFlows
}

// dial connects a link, or reports the failure to it.
func (n *Node) dial(l *link.Link) {
	w, address := &n.World.Network, l.Address()
	n.route(w.delay(n), func() {
		switch to := w.nodeAt(address); {
		case to == nil, w.Clock.Elapsed < to.RejectsUntil:
			n.Router.PeersOf(l.Shard).Failed(l, syscall.ECONNREFUSED)
		case !w.passes(n, to) || !w.passes(to, n):
			n.route(int64(link.HeartbeatTimeout), func() { n.Router.PeersOf(l.Shard).Failed(l, syscall.ETIMEDOUT) })
		case to.Router == nil:
			n.Router.PeersOf(l.Shard).Failed(l, syscall.ECONNREFUSED)
		default:
			near, far := n.newSocket(), to.newSocket()
			near.Other, far.Other = far, near
			near.control, far.control = l.Shard == link.Control, l.Shard == link.Control
			far.session = to.Router.PeersOf(l.Shard).Accept(far)
			if near.session = n.Router.PeersOf(l.Shard).Dialed(l, near); near.session == nil {
				near.Close()
			}
		}
	})
}

func (n *Node) newSocket() *socket {
	s := &socket{Node: n}
	n.Sockets = append(slices.DeleteFunc(n.Sockets, func(s *socket) bool { return s.closed }), s)
	return s
}

// Write queues p.
func (s *socket) Write(p []byte) error { return s.Writev([][]byte{p}) }

// Writev queues the slices.
func (s *socket) Writev(ps [][]byte) error {
	s.Writes++
	for _, p := range ps {
		if !s.closed {
			s.out = append(s.out, p...)
			s.move()
		}
	}
	return nil
}

// Buffered returns the number of bytes that would not fit in the kernel's buffer.
func (s *socket) Buffered() int { return max(0, len(s.out)-s.arrived-64<<10) }

// Remote is the other node's address.
func (s *socket) Remote() string { return s.Other.Node.Address() }

// Close closes the socket. The other end sees the close after the last byte.
func (s *socket) Close() {
	s.closed = true
	s.move()
}

// abort loses some bytes in flight. If silent, the other end notices only when it next sends.
func (s *socket) abort(silent bool) {
	s.out, s.closed = s.out[:s.arrived+s.Node.World.Random.IntN(len(s.out)-s.arrived+1)], true
	if !silent {
		s.move()
	}
}

// Reset breaks the connection while the process keeps running.
func (s *socket) Reset() {
	if !s.closed {
		s.abort(false)
		s.Node.route(0, s.session.Lost)
	}
}

func (s *socket) move() {
	if !s.moving {
		s.moveAfter(s.Node.World.Network.delay(s.Node) + max(s.Node.Lag, s.Other.Node.Lag) + s.retransmissions())
	}
}

// retransmissions returns how long lost packets hold up the next bytes. TCP waits for a round trip and its
// timeout, and doubles that after each loss.
func (s *socket) retransmissions() (stall int64) {
	percent := max(s.Node.LossPercent, s.Other.Node.LossPercent)
	wait := retransmitTime + 2*max(s.Node.Lag, s.Other.Node.Lag)
	for percent > 0 && s.Node.World.Random.IntN(100) < percent {
		stall, wait = stall+wait, 2*wait
	}
	return stall
}

func (s *socket) moveAfter(wait int64) {
	s.moving = true
	s.Other.Node.at(s.Node.Monotonic()+wait, s.arrive)
}

func (s *socket) arrive() {
	s.moving = false
	w, to, rest := &s.Node.World.Network, s.Other, s.out[s.arrived:]
	switch {
	case s.closed && (to.closed || s.Node.Dark):
	case !w.passes(s.Node, to.Node), s.swallowed():
		s.moveAfter(retransmitTime)
	case to.closed:
		to.move() // the close propagates back to this end
	case len(rest) == 0:
		to.Reset()
	case s.Node.Link.Bandwidth > 0 && s.passing == 0:
		s.passing = min(len(rest), linkPieceBytes)
		s.moveAfter(s.Node.transmit(to.Node, s.passing))
	default:
		if s.passing > 0 {
			rest, s.passing = rest[:min(len(rest), s.passing)], 0
		} else if w.Chance(8) {
			rest = rest[:1+w.Random.IntN(len(rest))]
		}
		to.session.Receive(rest)
		to.session.Flush()
		to.Node.routed()
		if s.arrived += len(rest); s.arrived == len(s.out) {
			s.out, s.arrived = s.out[:0], 0
		}
		if len(s.out) > 0 || s.closed {
			s.move()
		}
	}
}
