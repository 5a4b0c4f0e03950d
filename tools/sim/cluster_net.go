package main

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
	*world
	cuts     map[[2]*node]int // from, to: number of faults blocking that direction
	delayMax int64
	slow     *node // a node with much higher latency
}

func (w *network) passes(from, to *node) bool { return w.cuts[[2]*node{from, to}] == 0 && !to.dark }

func (w *network) delay(from *node) int64 {
	if from == w.slow {
		return w.between(20e6, 400e6)
	}
	return w.between(20e3, w.delayMax)
}

// socket is one end of a connection between nodes. Bytes arrive in order, fragmented and delayed.
// There is no ordering across connections.
type socket struct {
	node    *node
	other   *socket
	session *link.Session
	out     []byte
	arrived int // bytes of out that have arrived
	moving  bool
	closed  bool
	writes  int64 // system calls
}

// dial connects a link, or reports the failure to it.
func (n *node) dial(l *link.Link) {
	w, address := &n.world.cluster.network, l.Address()
	n.route(w.delay(n), func() {
		switch to := w.cluster.nodeAt(address); {
		case to == nil, w.clock.monotonic < to.rejectsUntil:
			n.router.PeersOf(l.Shard).Failed(l, syscall.ECONNREFUSED)
		case !w.passes(n, to) || !w.passes(to, n):
			n.route(int64(link.HeartbeatTimeout), func() { n.router.PeersOf(l.Shard).Failed(l, syscall.ETIMEDOUT) })
		case to.router == nil:
			n.router.PeersOf(l.Shard).Failed(l, syscall.ECONNREFUSED)
		default:
			near, far := n.newSocket(), to.newSocket()
			near.other, far.other = far, near
			far.session = to.router.PeersOf(l.Shard).Accept(far)
			if near.session = n.router.PeersOf(l.Shard).Dialed(l, near); near.session == nil {
				near.Close()
			}
		}
	})
}

func (n *node) newSocket() *socket {
	s := &socket{node: n}
	n.sockets = append(slices.DeleteFunc(n.sockets, func(s *socket) bool { return s.closed }), s)
	return s
}

// Write queues p.
func (s *socket) Write(p []byte) error { return s.Writev([][]byte{p}) }

// Writev queues the slices.
func (s *socket) Writev(ps [][]byte) error {
	s.writes++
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
func (s *socket) Remote() string { return s.other.node.address() }

// Close closes the socket. The other end sees the close after the last byte.
func (s *socket) Close() {
	s.closed = true
	s.move()
}

// abort loses some bytes in flight. If silent, the other end notices only when it next sends.
func (s *socket) abort(silent bool) {
	s.out, s.closed = s.out[:s.arrived+s.node.world.random.IntN(len(s.out)-s.arrived+1)], true
	if !silent {
		s.move()
	}
}

// reset breaks the connection while the process keeps running.
func (s *socket) reset() {
	if !s.closed {
		s.abort(false)
		s.node.route(0, s.session.Lost)
	}
}

func (s *socket) move() {
	if !s.moving {
		s.moveAfter(s.node.world.cluster.network.delay(s.node))
	}
}

func (s *socket) moveAfter(wait int64) {
	s.moving = true
	s.other.node.at(s.node.Monotonic()+wait, s.arrive)
}

func (s *socket) arrive() {
	s.moving = false
	w, to, rest := &s.node.world.cluster.network, s.other, s.out[s.arrived:]
	switch {
	case s.closed && (to.closed || s.node.dark):
	case !w.passes(s.node, to.node):
		s.moveAfter(retransmitTime)
	case to.closed:
		to.move() // the close propagates back to this end
	case len(rest) == 0:
		to.reset()
	default:
		if w.chance(8) {
			rest = rest[:1+w.random.IntN(len(rest))]
		}
		to.session.Receive(rest)
		to.session.Flush()
		to.node.routed()
		if s.arrived += len(rest); s.arrived == len(s.out) {
			s.out, s.arrived = s.out[:0], 0
		}
		if len(s.out) > 0 || s.closed {
			s.move()
		}
	}
}
