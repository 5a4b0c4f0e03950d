package admin

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"github.com/pulsemq/pulsemq/core/memory"
)

// ConnectionsMax limits the port's connections, including those still in the handshake. It is twice
// the API's concurrent request limit, which leaves room for probes and Prometheus.
const ConnectionsMax = 2048

// connectionBytes covers a connection's goroutines, its HTTP and TLS buffers, and a small request.
const connectionBytes = 64 << 10

// connectionLimit caps a server's connections by number and by memory. At the limit, a new connection
// replaces one of the address that has the most, so that a flood displaces only its own connections.
type connectionLimit struct {
	most int

	mu        sync.Mutex
	open      map[net.Conn]*connection
	byAddress map[string]int
	memory    memory.Budget
	reserved  memory.Reservation // a connection that replaces another takes over its part
	clock     uint64
}

type connection struct {
	address string
	active  bool   // it is serving a request
	since   uint64 // clock value at its last change of state
}

func newConnectionLimit(most int, pool *memory.Pool) *connectionLimit {
	return &connectionLimit{most: most, open: map[net.Conn]*connection{}, byAddress: map[string]int{},
		memory: pool.Budget(memory.AdminConnections)}
}

// note is the server's ConnState hook.
func (l *connectionLimit) note(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	switch known := l.open[c]; {
	case state == http.StateNew:
		address, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		l.open[c] = &connection{address: address, since: l.clock}
		l.byAddress[address]++
		if len(l.open) > l.most || !l.memory.Reserve(&l.reserved, memory.Principal{}, connectionBytes) {
			l.evict(l.victim(c))
		}
	case known == nil:
	case state == http.StateActive || state == http.StateIdle:
		known.active, known.since = state == http.StateActive, l.clock
	default:
		l.remove(c)
	}
}

// victim returns the connection to close for a newcomer, which may be the newcomer itself. An idle
// connection goes first if its address has at least as many connections as the newcomer's. A request
// is interrupted only if its address has more.
func (l *connectionLimit) victim(newcomer net.Conn) net.Conn {
	own := l.byAddress[l.open[newcomer].address]
	victim := newcomer
	var worst *connection
	for c, one := range l.open {
		if n := l.byAddress[one.address]; c == newcomer || n < own || n == own && one.active {
			continue
		}
		if worst == nil || l.goesBefore(one, worst) {
			victim, worst = c, one
		}
	}
	return victim
}

// goesBefore orders connections by their address's count, then idle before active, then by age.
func (l *connectionLimit) goesBefore(a, b *connection) bool {
	if m, n := l.byAddress[a.address], l.byAddress[b.address]; m != n {
		return m > n
	}
	if a.active != b.active {
		return b.active
	}
	return a.since < b.since
}

func (l *connectionLimit) remove(c net.Conn) {
	address := l.open[c].address
	if l.byAddress[address]--; l.byAddress[address] == 0 {
		delete(l.byAddress, address)
	}
	delete(l.open, c)
	l.memory.Shrink(&l.reserved, l.reserved.Bytes()-len(l.open)*connectionBytes)
}

func (l *connectionLimit) evict(c net.Conn) {
	l.remove(c)
	if secured, is := c.(*tls.Conn); is { // its Close may wait for the peer
		c = secured.NetConn()
	}
	c.Close()
}
