// Package faultnet is a loopback TCP proxy for tests. It forwards connections to a broker and
// injects network faults.
package faultnet

import (
	"net"
	"sync"
	"time"
)

// Direction is a direction of traffic through the proxy.
type Direction uint8

// The directions.
const (
	ToBroker Direction = iota
	FromBroker
)

// pieceBytes is how much is forwarded at a time.
const pieceBytes = 32 << 10

// Proxy forwards connections. Faults other than Delay affect only existing connections.
type Proxy struct {
	listener net.Listener
	running  sync.WaitGroup
	closed   chan struct{}

	mu    sync.Mutex
	delay time.Duration
	links map[*link]struct{} // being forwarded
	dead  []*link            // blackholed by Forget, but still open on both sides
}

// link is one forwarded connection: that of the client, and the proxy's own to the broker.
type link struct {
	ends      [2]*net.TCPConn // by the direction in which they are read
	stopped   [2]chan struct{}
	stop      [2]sync.Once
	forgotten chan struct{}
}

// New listens on a free port. Connections wait until Forward sets the target.
func New() (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return &Proxy{listener: l, closed: make(chan struct{}), links: map[*link]struct{}{}}, nil
}

// Address returns the address that clients connect to.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Port returns the port of Address.
func (p *Proxy) Port() string {
	_, port, _ := net.SplitHostPort(p.Address())
	return port
}

// Forward starts accepting connections and forwarding them to target.
func (p *Proxy) Forward(target string) {
	p.running.Go(func() {
		for {
			near, err := p.listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			l := &link{ends: [2]*net.TCPConn{near.(*net.TCPConn), far.(*net.TCPConn)},
				stopped:   [2]chan struct{}{make(chan struct{}), make(chan struct{})},
				forgotten: make(chan struct{})}
			p.mu.Lock()
			p.links[l] = struct{}{}
			p.mu.Unlock()
			p.running.Go(func() { p.pump(l, ToBroker) })
			p.running.Go(func() { p.pump(l, FromBroker) })
		}
	})
}

// pump forwards one direction of a connection until it ends.
func (p *Proxy) pump(l *link, way Direction) {
	from, to := l.ends[way], l.ends[1-way]
	piece := make([]byte, pieceBytes)
	for {
		n, err := from.Read(piece)
		select {
		case <-l.stopped[way]:
			// Stop reading until the other direction detects that one side has closed.
			select {
			case <-l.forgotten:
			case <-p.closed:
			}
			return
		case <-l.forgotten:
			return // without notifying either side
		default:
		}
		p.mu.Lock()
		delay := p.delay
		p.mu.Unlock()
		if delay > 0 {
			time.Sleep(delay)
		}
		if n > 0 && err == nil {
			_, err = to.Write(piece[:n])
		}
		if err != nil {
			select {
			case <-l.forgotten:
			default:
				p.end(l, false)
			}
			return
		}
	}
}

// end closes both sides of a connection.
func (p *Proxy) end(l *link, reset bool) {
	p.mu.Lock()
	_, there := p.links[l]
	delete(p.links, l)
	p.mu.Unlock()
	if !there {
		return
	}
	close(l.forgotten) // also for a pump that is stopped
	for _, c := range l.ends {
		if reset {
			c.SetLinger(0)
		}
		c.Close()
	}
}

// all returns the connections that are being forwarded.
func (p *Proxy) all() []*link {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []*link
	for l := range p.links {
		all = append(all, l)
	}
	return all
}

// Drop closes every connection. Data in flight is lost.
func (p *Proxy) Drop() {
	for _, l := range p.all() {
		p.end(l, false)
	}
}

// Reset resets every connection.
func (p *Proxy) Reset() {
	for _, l := range p.all() {
		p.end(l, true)
	}
}

// Forget silently stops all traffic on existing connections, like a firewall that has lost their
// state.
func (p *Proxy) Forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		close(l.forgotten)
		for _, c := range l.ends {
			c.SetDeadline(time.Unix(1, 0)) // wakes the pumps
		}
		p.dead = append(p.dead, l)
	}
	clear(p.links)
}

// Stall blocks one direction of every existing connection.
func (p *Proxy) Stall(way Direction) {
	for _, l := range p.all() {
		l.stop[way].Do(func() { close(l.stopped[way]) })
	}
}

// Delay delays each chunk by d, including on new connections. 0 disables the delay.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// Close ends the proxy and every connection.
func (p *Proxy) Close() {
	close(p.closed)
	p.listener.Close()
	p.Reset()
	p.mu.Lock()
	for _, l := range p.dead {
		for _, c := range l.ends {
			c.Close()
		}
	}
	p.mu.Unlock()
	p.running.Wait()
}
