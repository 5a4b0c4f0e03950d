package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// wire is a simulated connection from one node to another, with a session at each end.
type wire struct {
	from, to   core.NodeID
	connection uint64 // 0 while disconnected
	ends       [2]*wireEnd
	stuck      [2]bool // whether each direction is blocked: outbound, inbound
	since      int64
}

type wireEnd struct {
	sim        *sim
	node       *simNode
	start      int
	connection uint64
	session    *link.Session
	out        []chunk
	closed     bool
}

type chunk struct {
	due   int64
	bytes []byte
}

func (e *wireEnd) Write(p []byte) error { return e.Writev([][]byte{p}) }
func (e *wireEnd) Writev(ps [][]byte) error {
	var all []byte
	for _, p := range ps {
		all = append(all, p...)
	}
	due := e.sim.now + 1 + int64(e.sim.r.IntN(e.sim.delay))
	if n := len(e.out); n > 0 {
		due = max(due, e.out[n-1].due)
	}
	e.out = append(e.out, chunk{due, all})
	return nil
}
func (e *wireEnd) Buffered() int  { return 0 }
func (e *wireEnd) Remote() string { return "" }
func (e *wireEnd) Close()         { e.closed = true }

func (e *wireEnd) alive() bool { return e.node.up && e.node.starts == e.start }

func (e *wireEnd) Opened(s *link.Session) {
	if s.Dialed() {
		e.node.Connected(s.Peer().Node, 1)
	}
}
func (e *wireEnd) Pinged(*link.Session, *link.Ping) {}
func (e *wireEnd) Allocate(_ *link.Session, _ core.ShardID, head, body int) []byte {
	return make([]byte, head+body)
}
func (e *wireEnd) Batch(s *link.Session, b *link.Batch) {
	e.node.Received(Delivery{From: link.Address{Node: s.Peer().Node, Shard: s.Shard()},
		Connection: e.connection,
		Sequence:   b.Sequence, Cost: b.Cost}, b)
}
func (e *wireEnd) Message(s *link.Session, m *link.Message) {
	if err := e.node.Replicator.Message(m); err != nil {
		panic(err)
	}
	s.Release(m.From.Shard, m.Cost)
}
func (e *wireEnd) Acked(s *link.Session, a *link.Ack) {
	if a.Sequences.Len() > 0 {
		e.node.Acked(s.Peer().Node, a.Sequences)
	}
}
func (e *wireEnd) Closed(s *link.Session, err error) {
	if why, ok := err.(*link.Rejection); ok && why.Reason != link.ReasonTimeout {
		panic(err)
	}
}

type simLinks struct {
	*sim
	node *simNode
}

func (l simLinks) SendBatch(to link.Address, entries []link.Entry, frames []byte,
	slab *core.Slab) bool {
	w := l.wire(l.node.id, to.Node)
	if w.connection == 0 {
		return false
	}
	_, ok := w.ends[0].session.SendBatch(to.Shard, entries, [][]byte{frames})
	if ok && slab != nil {
		slab.Release()
	}
	return ok
}

func (l simLinks) Send(to link.Address, kind link.MessageKind, body []byte) bool {
	w := l.wire(l.node.id, to.Node)
	return w.connection != 0 && w.ends[0].session.SendMessage(0, to.Shard, kind, body)
}

func (l simLinks) Respond(to link.Address, kind link.MessageKind, body []byte) bool {
	w := l.wire(to.Node, l.node.id)
	return w.connection == 0 || !w.ends[1].session.Open() ||
		w.ends[1].session.SendMessage(0, to.Shard, kind, body)
}

func (l simLinks) Ack(d *Delivery) {
	if w := l.wire(d.From.Node, l.node.id); w.connection == d.Connection {
		w.ends[1].session.Ack(d.Sequence, d.Cost)
	}
}

func (s *sim) wire(from, to core.NodeID) *wire {
	return &s.wires[int(from-1)*len(s.nodes)+int(to-1)]
}

func (s *sim) connect(w *wire) {
	s.connections++
	*w = wire{from: w.from, to: w.to, connection: s.connections, since: s.now}
	for i, id := range [...]core.NodeID{w.from, w.to} {
		n := s.nodes[id-1]
		w.ends[i] = &wireEnd{sim: s, node: n, start: n.starts, connection: w.connection}
		self := &link.Self{Hello: link.Hello{Node: id, DirectoryID: link.DirectoryID{byte(id)},
			Shards: 1, Credit: 8 * uint32(s.credit)},
			Registered: func(core.NodeID) (link.Registration, bool) {
				return link.Registration{},
					false
			}}
		if i == 0 {
			w.ends[i].session = self.Dial(w.ends[i], w.ends[i], 0, w.to)
		} else {
			w.ends[i].session = self.Accept(w.ends[i], w.ends[i])
		}
	}
}

func (s *sim) cut(w *wire) {
	if w.connection == 0 {
		return
	}
	was := *w
	for way, e := range was.ends {
		if n := len(e.out); n > 0 {
			for _, c := range e.out[:s.r.IntN(n+1)] {
				if o := was.ends[1-way]; o.alive() {
					o.session.Receive(c.bytes)
				}
			}
		}
	}
	open := was.ends[0].session.Open()
	*w = wire{from: w.from, to: w.to, since: s.now}
	for _, e := range was.ends {
		if e.alive() {
			e.session.Lost()
		}
	}
	if n := s.nodes[w.from-1]; n.up && open {
		n.Disconnected(w.to)
	}
}

func (s *sim) deliver(w *wire) {
	for way, e := range w.ends {
		if w.connection == 0 {
			return
		}
		e.session.Flush()
		for len(e.out) > 0 && e.out[0].due <= s.now && !w.stuck[way] {
			c := e.out[0]
			e.out = e.out[1:]
			if o := w.ends[1-way]; o.alive() {
				o.session.Receive(c.bytes)
			}
		}
	}
}
