package netio

import (
	"context"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Each listener has its own session factory, and its own encoding of a rejection.
func TestListenersCreateTheirOwnSessions(t *testing.T) {
	_, clock, links := testReactor(1)
	views := &mail.Views{}
	views.Publish(testView{})
	listener := func(name string, reject func(*proto.Error) []byte) Listener {
		return Listener{Protocol: name, Host: "127.0.0.1", Reject: reject,
			NewFactory: func(*Reactor) SessionFactory { return echo(name) }}
	}
	server, err := NewServer(ServerOptions{
		Config: &core.Config{Network: core.NetworkConfig{MaxConnections: 2,
			MaxConnectionsPerIP: 2, SendBufferMax: 1000}},
		Links: [][]*mail.Link{links}, Views: views, Clock: clock,
		Log: slog.New(slog.DiscardHandler),
		Listeners: []Listener{listener("a", nil),
			listener("b", func(*proto.Error) []byte { return []byte("full") })},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := server.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	dial := func(listener int) net.Conn {
		conn, err := net.Dial("tcp", server.sockets[listener].Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	for i, want := range []string{"a1", "b1"} {
		conn, got := dial(i), make([]byte, 2)
		if _, err := conn.Write([]byte("1")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
			t.Errorf("listener %d says %q, %v", i, got, err)
		}
	}
	for i, want := range []string{"", "full"} {
		if got, err := io.ReadAll(dial(i)); err != nil || string(got) != want {
			t.Errorf("listener %d refuses with %q, %v", i, got, err)
		}
	}
}

// Stalls are measured with the monotonic clock, so a wall clock jump does not fail the health
// check.
func TestAlive(t *testing.T) {
	r, clock, _ := testReactor(1)
	s := &Server{loops: []*loop{{reactor: r}}}
	s.started.Store(true)
	s.loops[0].lastTurnAt.Store(clock.Monotonic())
	if err := s.Alive(); err != nil {
		t.Error(err)
	}
	clock.now += int64(stallTimeout) + 1
	if s.Alive() == nil {
		t.Error("a reactor that takes no turns lives")
	}
}
