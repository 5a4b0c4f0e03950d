package world

import (
	"net"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// path describes a connection's network path. Paths differ, so traffic is reordered across
// connections.
type path struct {
	delayMin, delayMax int64
	piecesMax          int // maximum bytes that arrive at once
	socketBytes        int // size of the sender's socket buffer
}

// Wire is a connection between a client and a node. In each direction, bytes arrive in order,
// fragmented and delayed. The client's side is an end, and the broker's a core.Conn.
type Wire struct {
	world  *World
	node   *Node
	Life   int // the node's life when the wire was opened
	Number int64
	path   path
	End    endpoint // the client's side; nil once it has seen the close
	Owner  endpoint // the client that opened it

	conn    *netio.Conn
	reactor int

	up, down     []byte // to the node, to the client
	upIdleAt     int64  // when the last piece has passed the node's link
	upMoving     bool
	downMoving   bool
	Stalled      bool // the client does not read
	Delayed      bool // the network holds back what the client sends
	incident     int  // the world's incident when the node closed it
	UpEnded      bool // the client sends no more
	downEnded    bool // the node sends no more
	Closed       bool // closed on the node's side
	ResetUpAfter int  // reset after this many more bytes up; negative: never
}

// endpoint is a client's side of a wire.
type endpoint interface {
	Connected()
	Received(b []byte)
	Lost()
}

// Dial opens a wire to a node. It connects later, or is rejected.
func (w *World) Dial(n *Node, e endpoint, kafka bool) *Wire {
	w.wires++
	c := &Wire{world: w, node: n, Life: n.Life, Number: w.wires, End: e, Owner: e, path: w.randomPath(),
		ResetUpAfter: -1}
	w.After(w.Between(20e3, 2e6), func() {
		if n.State != NodeUp || n.Life != c.Life || w.ClientsLockedOut {
			c.reportLost()
			return
		}
		c.reactor = n.leastConnected()
		n.Wires = append(n.Wires, c)
		w.Note("open", c.Number, int64(c.reactor))
		kinds := n.kinds
		if kafka {
			kinds = n.kafkaKinds
		}
		c.conn = n.reactors[c.reactor].Open(c, kinds[c.reactor],
			netio.Address{Host: "node", Port: 9090})
		if c.End != nil {
			c.End.Connected()
		}
		c.MoveUp() // the client may have closed already
	})
	return c
}

func (w *World) randomPath() path {
	h := path{delayMin: 10e3, delayMax: 300e3, piecesMax: 64 << 10, socketBytes: 64 << 10}
	if w.Healed || w.Clustered && !w.Chance(8) { // small pieces are most of the events
		return h
	}
	switch w.Random.IntN(6) {
	case 0: // small pieces
		h.piecesMax = 1 + w.Random.IntN(200)
		h.delayMax = 50e3
	case 1: // high latency
		h.delayMin, h.delayMax = 2e6, 20e6
	case 2: // a small socket buffer
		h.socketBytes = 4 << 10
		h.piecesMax = 4 << 10
	}
	return h
}

// Send is the client's write.
func (c *Wire) Send(b []byte) {
	if c.Closed || c.UpEnded || c.End == nil {
		return
	}
	c.up = append(c.up, b...)
	c.MoveUp()
}

func (c *Wire) MoveUp() {
	if c.upMoving || c.Delayed || c.Closed || c.conn == nil || len(c.up) == 0 && !c.UpEnded {
		return
	}
	c.upMoving = true
	c.node.at(max(c.upIdleAt, c.node.Monotonic()+c.world.Between(c.path.delayMin, c.path.delayMax)), c.arriveUp)
}

// arriveUp hands a piece to the session, as the broker's event loop does.
func (c *Wire) arriveUp() {
	c.upMoving = false
	if c.Closed {
		return
	}
	w, n := c.world, c.node
	size := min(len(c.up), 1+w.Random.IntN(c.path.piecesMax))
	if size == 0 { // the client has closed
		w.Note("closed by client", c.Number)
		c.drop()
		return
	}
	if c.ResetUpAfter >= 0 && c.ResetUpAfter <= size {
		size = c.ResetUpAfter
	}
	piece := c.up[:size:size]
	c.up, c.upIdleAt = c.up[size:], n.Monotonic()+n.receive(size)
	w.Note("up", c.Number, int64(size), int64(proto.CRC(piece)))
	// Part of a large batch is read straight into its slab, as from a socket.
	for w.Random.IntN(2) == 0 && len(piece) > 0 {
		room := c.conn.ReadBuffer()
		k := copy(room, piece)
		if k == 0 {
			break
		}
		c.conn.Receive(room[:k])
		piece = piece[k:]
	}
	if len(piece) > 0 && !c.Closed {
		c.conn.Receive(piece)
	}
	n.later(c.reactor, n.reactors[c.reactor].Flush())
	if c.ResetUpAfter >= 0 {
		if c.ResetUpAfter -= size; c.ResetUpAfter <= 0 {
			c.Reset()
			return
		}
	}
	c.MoveUp()
}

// Reset breaks the connection. Both sides are notified, and bytes in flight are lost.
func (c *Wire) Reset() {
	if !c.Closed {
		c.world.Note("reset", c.Number)
		c.drop()
	}
	c.reportLost()
}

// HangUp closes the client's side. With half, the client keeps reading.
func (c *Wire) HangUp(half bool) {
	c.UpEnded = true
	if !half {
		c.End = nil
	}
	c.MoveUp()
}

// drop handles a closed or reset connection on the node's side.
func (c *Wire) drop() {
	if c.Closed {
		return
	}
	c.Closed = true
	c.downEnded = true
	c.incident = c.world.Incident
	c.node.forget(c)
	c.conn.OnClose()
	c.node.later(c.reactor, c.node.reactors[c.reactor].Flush())
	c.moveDown()
}

// cut handles the exit of the node's process, without running any more of its code.
func (c *Wire) cut() {
	c.Closed = true
	c.down = nil
	c.world.After(c.world.Between(10e3, 5e6), c.reportLost)
}

func (c *Wire) reportLost() {
	if e := c.End; e != nil {
		c.End = nil
		e.Lost()
	}
}

// Write queues p.
func (c *Wire) Write(p []byte) error {
	if c.Closed {
		return net.ErrClosed
	}
	c.down = append(c.down, p...)
	c.moveDown()
	return nil
}

// Writev queues the slices.
func (c *Wire) Writev(ps [][]byte) error {
	for _, p := range ps {
		if err := c.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// Buffered returns the number of bytes that do not fit in the socket buffer.
func (c *Wire) Buffered() int { return max(0, len(c.down)-c.path.socketBytes) }

// Remote is the client's address.
func (c *Wire) Remote() string { return "client" }

// Close is the broker's close.
func (c *Wire) Close() {
	if !c.Closed {
		c.world.Note("closed by node", c.Number)
		c.drop()
	}
}

// CloseWrite shuts down the broker's sending side.
func (c *Wire) CloseWrite() {
	c.downEnded = true
	c.moveDown()
}

func (c *Wire) moveDown() {
	if c.downMoving || c.Stalled || c.End == nil || len(c.down) == 0 && !c.downEnded {
		return
	}
	c.downMoving = true
	c.world.After(c.world.Between(c.path.delayMin, c.path.delayMax), c.arriveDown)
}

func (c *Wire) arriveDown() {
	c.downMoving = false
	if c.End == nil || c.Stalled {
		return
	}
	if c.downEnded && c.Closed && c.incident != c.world.Incident {
		c.down = nil // stale responses, which the ledger would treat as current
	}
	size := min(len(c.down), 1+c.world.Random.IntN(c.path.piecesMax))
	if size == 0 {
		if c.downEnded {
			c.reportLost()
			if !c.Closed { // the client closes in turn
				c.UpEnded = true
				c.MoveUp()
			}
		}
		return
	}
	piece := c.down[:size:size]
	c.down = c.down[size:]
	c.world.Note("down", c.Number, int64(size), int64(proto.CRC(piece)))
	c.End.Received(piece)
	c.moveDown()
}

// Stall and resume simulate a client that stops reading for a while.
func (c *Wire) Stall() { c.Stalled = true }
func (c *Wire) Resume() {
	c.Stalled = false
	c.moveDown()
}

// Throttle makes each direction carry one piece at a time, which takes delay nanoseconds. A piece has a random
// size of up to pieceBytes.
func (c *Wire) Throttle(delay int64, pieceBytes int) {
	c.path.delayMin, c.path.delayMax, c.path.piecesMax = delay, delay, pieceBytes
}
