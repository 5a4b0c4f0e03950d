package admin

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// ConnectionsMax limits the port's connections, including those still in the handshake. It is twice
// the API's concurrent request limit, which leaves room for probes and Prometheus.
const ConnectionsMax = 2048

// connectionLimit caps a server's connections. At the limit, it closes the connection that has been
// idle longest, so that silent sockets cannot lock clients out. If all others are active, it closes
// the new connection.
type connectionLimit struct {
	most int

	mu    sync.Mutex
	open  map[net.Conn]uint64 // clock value when it became idle; 0 while active
	clock uint64
}

func newConnectionLimit(most int) *connectionLimit {
	return &connectionLimit{most: most, open: map[net.Conn]uint64{}}
}

// note is the server's ConnState hook.
func (l *connectionLimit) note(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.open[c]; !open && state != http.StateNew {
		return
	}
	switch state {
	case http.StateNew, http.StateIdle:
		l.clock++
		l.open[c] = l.clock
	case http.StateActive:
		l.open[c] = 0
	default:
		delete(l.open, c)
	}
	if len(l.open) > l.most {
		l.evict()
	}
}

func (l *connectionLimit) evict() {
	var oldest net.Conn
	earliest := l.clock
	for c, since := range l.open {
		if since != 0 && since <= earliest {
			oldest, earliest = c, since
		}
	}
	delete(l.open, oldest)
	if secured, is := oldest.(*tls.Conn); is { // its Close may wait for the peer
		oldest = secured.NetConn()
	}
	oldest.Close()
}
