package admin

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// ConnectionsMax bounds the connections of the port, those that shake hands included. It is twice
// the requests that the API takes at a time, so that probes and Prometheus find room.
const ConnectionsMax = 2048

// connectionLimit bounds a server's connections. At the bound the one that has waited longest for a
// request gives way, so that silent sockets keep nobody out; that is the new one when all others
// are being served.
type connectionLimit struct {
	most int

	mu    sync.Mutex
	open  map[net.Conn]uint64 // the clock when it began to wait; 0 while it is served
	clock uint64
}

func newConnectionLimit(most int) *connectionLimit {
	return &connectionLimit{most: most, open: map[net.Conn]uint64{}}
}

// note is the server's ConnState.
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
	if secured, is := oldest.(*tls.Conn); is { // whose Close may wait for the other side
		oldest = secured.NetConn()
	}
	oldest.Close()
}
