// Package proxy is a loopback proxy that injects faults between clients and a broker. It can drop,
// reject or alter the frames of a command, and it can reset, stall or delay whole connections. It
// listens on two addresses, so that one broker can act as two nodes.
package proxy

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Proxy forwards connections to one broker, and advertises itself as that broker.
type Proxy struct {
	broker func() string   // where the broker listens now
	nodes  [2]net.Listener // of node 1 and node 2

	mu     sync.Mutex
	links  map[*link]bool
	faults []*fault
	state  string // "", or one of Enter's
	leader leader
	listed leader // in METADATA, which can be stale
	seen   map[proto.Command]traffic
	pongs  int

	workerKeepalive time.Duration // between the last two PINGs of a connection that leases jobs
	receivedEnd     int64         // of the last partition that a LEASE has added

	requested int64           // the sum of max_bytes in all fetches
	records   int             // in all fetch responses and pushes
	released  int64           // jobs that a SETTLE released
	names     map[string]bool // of the transactions that the client ended

	delay      time.Duration
	blackholed []*link // no longer in links, but still open on both sides
}

// Start listens on loopback.
func Start(broker func() string) (*Proxy, error) {
	p := &Proxy{broker: broker, links: map[*link]bool{}, seen: map[proto.Command]traffic{}, names: map[string]bool{}}
	for i := range p.nodes {
		var err error
		if p.nodes[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, err
		}
		go p.accept(uint32(i + 1))
	}
	return p, nil
}

// Address is what the client connects to.
func (p *Proxy) Address() string { return p.address(1).String() }

func (p *Proxy) address(node uint32) *net.TCPAddr { return p.nodes[node-1].Addr().(*net.TCPAddr) }

func (p *Proxy) accept(node uint32) {
	for {
		client, err := p.nodes[node-1].Accept()
		if err != nil {
			return
		}
		go p.serve(client, node)
	}
}

// Enter changes what happens to all connections until Heal: "down" ends them and takes no new ones,
// "silent" lets nothing through, "http" answers as a web server.
func (p *Proxy) Enter(state string) {
	p.mu.Lock()
	p.state = state
	p.mu.Unlock()
	if state == "down" {
		p.Cut()
	}
}

// Cut ends all connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.cut()
	}
}

// FaultsPending reports whether a fault has not yet been triggered as often as it was ordered.
func (p *Proxy) FaultsPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.faults, (*fault).pending)
}

// Heal ends the state and the faults, and lets go the responses that were held. It fails when a fault
// has not happened: the scenario has not tested what it says.
func (p *Proxy) Heal() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.faults {
		if f.pending() {
			err = fmt.Errorf("the fault %v was triggered %d times", f.order, f.hits)
		}
	}
	for l := range p.links {
		if p.state == "silent" { // frames are missing, which TCP does not do
			l.cut()
		}
		l.release()
	}
	p.state, p.faults = "", nil
	return err
}

// Release forwards the responses that were held, and leaves the faults in place.
func (p *Proxy) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.release()
	}
}

func (l *link) release() {
	l.client.Write(l.held)
	l.held = nil
}

// pingID has the top bit, as the ids of a broker have.
const pingID = 1<<63 | 1<<62

// Ping sends a PING on every connection, as a broker does to a silent client.
func (p *Proxy) Ping() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.client.Write(proto.AppendFrame(nil, pingID, &proto.PingRequest{Opaque: pingID}))
	}
}

// Close closes the listeners and every connection.
func (p *Proxy) Close() {
	p.Enter("down")
	for _, listener := range p.nodes {
		listener.Close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.blackholed {
		l.cut()
	}
}
