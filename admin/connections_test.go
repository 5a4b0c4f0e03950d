package admin

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
)

func TestSilentConnectionsAreEvictedBeforeActiveOnes(t *testing.T) {
	port := New(Options{Config: core.AdminConfig{Host: "127.0.0.1"}, Connections: 2,
		Log: slog.New(slog.DiscardHandler)})
	port.server.ReadHeaderTimeout = time.Hour // only the bound closes a connection
	entered, release := make(chan struct{}), make(chan struct{})
	port.ServeAPI(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		entered <- struct{}{}
		<-release
	}))
	if err := port.Start(); err != nil {
		t.Fatal(err)
	}
	defer port.server.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", port.Address().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		return c
	}
	ask := func() net.Conn {
		c := dial()
		_, _ = io.WriteString(c, "GET /api/v1/ HTTP/1.0\r\n\r\n")
		<-entered
		return c
	}
	ends := func(c net.Conn, response string) {
		t.Helper()
		if got, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(got), response) {
			t.Errorf("read %q, %v; want %q and the end", got, err, response)
		}
	}
	first, silent, second := ask(), dial(), ask()
	ends(silent, "")
	ends(dial(), "")
	close(release)
	ends(first, "HTTP/1.0 200")
	ends(second, "HTTP/1.0 200")
}

// fakeConn is a connection from an address.
type fakeConn struct {
	net.Conn
	from   byte
	closed bool
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.from)} }

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestAFloodUsesOnlyItsMemoryAndDisplacesOnlyItself(t *testing.T) {
	for _, state := range []http.ConnState{http.StateIdle, http.StateActive} {
		plan := memory.Plan{Pool: 6 * connectionBytes}
		plan.Budgets[memory.AdminConnections].Guaranteed = 2 * connectionBytes
		pool := memory.NewPool(plan)
		l := newConnectionLimit(ConnectionsMax, pool)
		open := func(from byte, state http.ConnState) *fakeConn {
			c := &fakeConn{from: from}
			l.note(c, http.StateNew)
			l.note(c, state)
			return c
		}
		flood := func() {
			for range 100 {
				open(2, state)
			}
		}
		flood()
		administrator := open(3, http.StateIdle) // as during a handshake
		if flood(); administrator.closed || len(l.open) != 8 {
			t.Errorf("%v: closed is %v, and %d connections are open, want 8", state,
				administrator.closed, len(l.open))
		}
		for c := range l.open {
			l.note(c, http.StateClosed)
		}
		if pool.Free() != 6*connectionBytes || len(l.byAddress) != 0 {
			t.Errorf("%v: the pool has %d bytes after all connections closed", state, pool.Free())
		}
	}
}
