//go:build (linux || darwin) && !poll_opt

package netio

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// pausing is a session that pauses reading. Its first response is too large for the socket.
type pausing struct {
	echoSession
	received atomic.Int64
	resumed  atomic.Bool
}

const pausingResponseBytes = 16 << 20

func (s *pausing) Open(c *Conn) Session { s.conn = c; return s }
func (s *pausing) Tick()                { s.conn.Pause(s.conn.Paused() && !s.resumed.Load()) }

func (s *pausing) Receive(b []byte) {
	s.conn.Pause(!s.resumed.Load())
	if s.received.Add(int64(len(b))) == 1 {
		s.say(make([]byte, pausingResponseBytes))
	} else {
		s.say(b)
	}
}

// A pause changes gnet's epoll or kqueue registration, and survives gnet's own changes to it.
func TestPauseStopsReading(t *testing.T) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, clock, links := testReactor(1)
	views, session := &mail.Views{}, &pausing{}
	views.Publish(testView{})
	server, err := NewServer(ServerOptions{
		Config: &core.Config{Network: core.NetworkConfig{MaxConnections: 2, MaxConnectionsPerIP: 2,
			SendBufferMax: pausingResponseBytes, SlowReaderTimeout: time.Hour}},
		Links: [][]*mail.Link{links}, Views: views, Clock: clock,
		Log: slog.New(slog.DiscardHandler),
		Listeners: []Listener{
			{Protocol: "a", Host: "127.0.0.1", NewFactory: func(*Reactor) SessionFactory { return session }},
			{Protocol: "b", Host: "127.0.0.1", NewFactory: func(*Reactor) SessionFactory { return echo("") }}},
	})
	must(nil, err)
	must(nil, server.Start())
	defer func() { must(nil, server.Shutdown(context.Background())) }()
	var conns [2]net.Conn
	for i := range conns {
		conns[i], err = net.Dial("tcp", server.sockets[i].Addr().String())
		must(nil, err)
		defer conns[i].Close()
		must(nil, conns[i].SetDeadline(time.Now().Add(10*time.Minute)))
	}
	exchange := func(c net.Conn, responseBytes int64) {
		must(c.Write([]byte("1")))
		must(io.CopyN(io.Discard, c, responseBytes))
	}
	const more = 20
	exchange(conns[0], pausingResponseBytes)
	for range more {
		exchange(conns[0], 0)
		exchange(conns[1], 1) // the loop has looked at its sockets
	}
	if got := session.received.Load(); got > more/2 {
		t.Errorf("%d bytes were read of a paused connection", got)
	}
	session.resumed.Store(true)
	must(io.CopyN(io.Discard, conns[0], more))
}
