package proxy

import (
	"net"
	"time"
)

// Direction is a direction of traffic through the proxy.
type Direction uint8

// The directions.
const (
	ToBroker Direction = iota
	FromBroker
)

// readBytes is the size of the proxy's read buffers.
const readBytes = 32 << 10

// Reset ends every existing connection with a TCP reset.
func (p *Proxy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.client.(*net.TCPConn).SetLinger(0)
		l.server.(*net.TCPConn).SetLinger(0)
		l.cut()
	}
}

// Stall stops reading one direction of every existing connection.
func (p *Proxy) Stall(direction Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.stalled[direction] = true
	}
}

// Blackhole silently stops all traffic on existing connections, like a firewall that has lost their
// state. They stay open until Close.
func (p *Proxy) Blackhole() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.stalled = [2]bool{true, true}
		p.blackholed = append(p.blackholed, l)
	}
	clear(p.links)
}

// Delay delays each read by d, including on new connections. 0 disables the delay.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// faultyReader reads one direction of a link, and applies Stall and Delay to it.
type faultyReader struct {
	link      *link
	direction Direction
	conn      net.Conn
}

func (r faultyReader) Read(b []byte) (int, error) {
	n, err := r.conn.Read(b)
	r.link.mu.Lock()
	stalled, delay := r.link.stalled[r.direction], r.link.delay
	r.link.mu.Unlock()
	if stalled {
		<-r.link.closed
		return 0, net.ErrClosed
	}
	time.Sleep(delay)
	return n, err
}

// writeFailed closes a link that is stalled in one direction, because that direction's reader
// cannot notice that its peer is gone. Other links are closed by their readers, which first forward
// the frames that the peer has already sent.
func (l *link) writeFailed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stalled[ToBroker] != l.stalled[FromBroker] {
		l.cut()
	}
}
