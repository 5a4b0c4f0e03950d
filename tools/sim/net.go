package main

import (
	"net"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// habit describes a connection's network path. Paths differ, so traffic is reordered across
// connections.
type habit struct {
	delayMin, delayMax int64
	piecesMax          int // maximum bytes that arrive at once
	socketBytes        int // size of the sender's socket buffer
}

// wire is a connection between a client and a node. In each direction, bytes arrive in order,
// fragmented and delayed. The client's side is an end, and the broker's a core.Conn.
type wire struct {
	world  *world
	node   *node
	life   int // the node's life when the wire was opened
	number int64
	habit  habit
	end    end // the client's side; nil once it has seen the close
	owner  end // the client that opened it

	conn    *netio.Conn
	reactor int

	up, down     []byte // to the node, to the client
	upMoving     bool
	downMoving   bool
	stalled      bool // the client does not read
	held         bool // the network holds back what the client sends
	incident     int  // the ledger's incident when the node closed it
	upEnded      bool // the client sends no more
	downEnded    bool // the node sends no more
	closed       bool // closed on the node's side
	resetUpAfter int  // reset after this many more bytes up; negative: never
}

// end is a client's side of a wire.
type end interface {
	connected()
	received(b []byte)
	lost()
}

// dial opens a wire to a node. It connects later, or is refused.
func (w *world) dial(n *node, e end) *wire {
	w.wires++
	c := &wire{world: w, node: n, life: n.life, number: w.wires, end: e, owner: e, habit: w.habit(),
		resetUpAfter: -1}
	w.after(w.between(20e3, 2e6), func() {
		if n.state != nodeUp || n.life != c.life {
			c.tellLost()
			return
		}
		c.reactor = n.leastConnected()
		n.wires = append(n.wires, c)
		w.note("open", c.number, int64(c.reactor))
		kinds := n.kinds
		if _, ok := e.(*kafkaConn); ok {
			kinds = n.kafkaKinds
		}
		c.conn = n.reactors[c.reactor].Open(c, kinds[c.reactor],
			netio.Address{Host: "node", Port: 9090})
		if c.end != nil {
			c.end.connected()
		}
		c.moveUp() // the client may have closed already
	})
	return c
}

func (w *world) habit() habit {
	h := habit{delayMin: 10e3, delayMax: 300e3, piecesMax: 64 << 10, socketBytes: 64 << 10}
	if w.healed || w.cluster != nil && !w.chance(8) { // small pieces are most of the events
		return h
	}
	switch w.random.IntN(6) {
	case 0: // small pieces
		h.piecesMax = 1 + w.random.IntN(200)
		h.delayMax = 50e3
	case 1: // high latency
		h.delayMin, h.delayMax = 2e6, 20e6
	case 2: // a small socket buffer
		h.socketBytes = 4 << 10
		h.piecesMax = 4 << 10
	}
	return h
}

// send is the client's write.
func (c *wire) send(b []byte) {
	if c.closed || c.upEnded || c.end == nil {
		return
	}
	c.up = append(c.up, b...)
	c.moveUp()
}

func (c *wire) moveUp() {
	if c.upMoving || c.held || c.closed || c.conn == nil || len(c.up) == 0 && !c.upEnded {
		return
	}
	c.upMoving = true
	c.node.at(c.node.Monotonic()+c.world.between(c.habit.delayMin, c.habit.delayMax), c.arriveUp)
}

// arriveUp hands a piece to the session, as the broker's event loop does.
func (c *wire) arriveUp() {
	c.upMoving = false
	if c.closed {
		return
	}
	w, n := c.world, c.node
	size := min(len(c.up), 1+w.random.IntN(c.habit.piecesMax))
	if size == 0 { // the client has closed
		w.note("closed by client", c.number)
		c.drop()
		return
	}
	if c.resetUpAfter >= 0 && c.resetUpAfter <= size {
		size = c.resetUpAfter
	}
	piece := c.up[:size:size]
	c.up = c.up[size:]
	w.note("up", c.number, int64(size), int64(proto.CRC(piece)))
	// Part of a large batch is read straight into its slab, as from a socket.
	for w.random.IntN(2) == 0 && len(piece) > 0 {
		room := c.conn.ReadBuffer()
		k := copy(room, piece)
		if k == 0 {
			break
		}
		c.conn.Receive(room[:k])
		piece = piece[k:]
	}
	if len(piece) > 0 && !c.closed {
		c.conn.Receive(piece)
	}
	n.later(c.reactor, n.reactors[c.reactor].Flush())
	if c.resetUpAfter >= 0 {
		if c.resetUpAfter -= size; c.resetUpAfter <= 0 {
			c.reset()
			return
		}
	}
	c.moveUp()
}

// reset breaks the connection. Both sides are notified, and bytes in flight are lost.
func (c *wire) reset() {
	if !c.closed {
		c.world.note("reset", c.number)
		c.drop()
	}
	c.tellLost()
}

// hangUp closes the client's side. With half, the client keeps reading.
func (c *wire) hangUp(half bool) {
	c.upEnded = true
	if !half {
		c.end = nil
	}
	c.moveUp()
}

// drop handles a closed or reset connection on the node's side.
func (c *wire) drop() {
	if c.closed {
		return
	}
	c.closed = true
	c.downEnded = true
	c.incident = c.world.ledger.incident
	c.node.forget(c)
	c.conn.OnClose()
	c.node.later(c.reactor, c.node.reactors[c.reactor].Flush())
	c.moveDown()
}

// cut handles the exit of the node's process, without running any more of its code.
func (c *wire) cut() {
	c.closed = true
	c.down = nil
	c.world.after(c.world.between(10e3, 5e6), c.tellLost)
}

func (c *wire) tellLost() {
	if e := c.end; e != nil {
		c.end = nil
		e.lost()
	}
}

// Write queues p.
func (c *wire) Write(p []byte) error {
	if c.closed {
		return net.ErrClosed
	}
	c.down = append(c.down, p...)
	c.moveDown()
	return nil
}

// Writev queues the slices.
func (c *wire) Writev(ps [][]byte) error {
	for _, p := range ps {
		if err := c.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// Buffered returns the number of bytes that do not fit in the socket buffer.
func (c *wire) Buffered() int { return max(0, len(c.down)-c.habit.socketBytes) }

// Remote is the client's address.
func (c *wire) Remote() string { return "client" }

// Close is the broker's close.
func (c *wire) Close() {
	if !c.closed {
		c.world.note("closed by node", c.number)
		c.drop()
	}
}

// CloseWrite shuts down the broker's sending side.
func (c *wire) CloseWrite() {
	c.downEnded = true
	c.moveDown()
}

func (c *wire) moveDown() {
	if c.downMoving || c.stalled || c.end == nil || len(c.down) == 0 && !c.downEnded {
		return
	}
	c.downMoving = true
	c.world.after(c.world.between(c.habit.delayMin, c.habit.delayMax), c.arriveDown)
}

func (c *wire) arriveDown() {
	c.downMoving = false
	if c.end == nil || c.stalled {
		return
	}
	if c.downEnded && c.closed && c.incident != c.world.ledger.incident {
		c.down = nil // stale responses, which the ledger would treat as current
	}
	size := min(len(c.down), 1+c.world.random.IntN(c.habit.piecesMax))
	if size == 0 {
		if c.downEnded {
			c.tellLost()
			if !c.closed { // the client closes in turn
				c.upEnded = true
				c.moveUp()
			}
		}
		return
	}
	piece := c.down[:size:size]
	c.down = c.down[size:]
	c.world.note("down", c.number, int64(size), int64(proto.CRC(piece)))
	c.end.received(piece)
	c.moveDown()
}

// stall and resume simulate a client that stops reading for a while.
func (c *wire) stall() { c.stalled = true }
func (c *wire) resume() {
	c.stalled = false
	c.moveDown()
}
