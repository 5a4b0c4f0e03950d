//go:build !poll_opt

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

// connectToLoop starts a server with one loop, and connects to its Unix socket. The loop's timer does
// nothing, so only events and ticks cause turns.
func connectToLoop(t *testing.T, mode core.OptimizeFor, factory SessionFactory) (*loop, net.Conn) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, clock, links := testReactor(1)
	views, dir := &mail.Views{}, t.TempDir()
	views.Publish(testView{})
	server, err := NewServer(ServerOptions{
		Config: &core.Config{Broker: core.BrokerConfig{OptimizeFor: mode},
			Network: core.NetworkConfig{SendBufferMax: core.MiB, SlowReaderTimeout: time.Hour}},
		Links: [][]*mail.Link{links}, Views: views, Clock: clock, Log: slog.New(slog.DiscardHandler),
		Listeners: []Listener{
			{Host: "127.0.0.1", NewFactory: func(*Reactor) SessionFactory { return factory }}},
	})
	must(err)
	server.loops[0].timer = time.AfterFunc(time.Hour, func() {})
	must(server.Start())
	t.Cleanup(func() { must(server.Shutdown(context.Background())) })
	must(server.ServeLocal(dir))
	t.Chdir(dir) // the whole path may be too long for a socket address
	conn, err := net.Dial("unix", SocketName)
	must(err)
	t.Cleanup(func() { conn.Close() })
	must(conn.SetDeadline(time.Now().Add(5 * time.Minute)))
	return server.loops[0], conn
}

func request(t *testing.T, conn net.Conn, responseBytes int64) {
	t.Helper()
	if _, err := conn.Write([]byte("1")); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, conn, responseBytes); err != nil {
		t.Fatal(err)
	}
}

// streaming is a session that keeps its socket full.
type streaming struct {
	echoSession
	ticks atomic.Int64
}

const streamingChunkBytes = 64 << 10

func (s *streaming) Open(c *Conn) Session { s.conn = c; return s }
func (s *streaming) Tick()                { s.ticks.Add(1) }

// Resume sends until a write blocks, because only then is Resume called again. Even a small socket
// buffer accepts a whole chunk if the client reads during the write.
func (s *streaming) Resume() {
	for s.conn.Open() && s.conn.socket.Buffered() == 0 {
		s.say(make([]byte, streamingChunkBytes))
		s.conn.flushControl()
	}
}

func (s *streaming) Receive([]byte) {
	if err := s.conn.rawSocket.events.SetWriteBuffer(streamingChunkBytes / 8); err != nil {
		panic(err)
	}
	s.Resume()
}

func TestFullSocketResumesWhenWritable(t *testing.T) {
	const chunks = 200
	session := &streaming{}
	_, conn := connectToLoop(t, core.OptimizeBalanced, session)
	request(t, conn, chunks*streamingChunkBytes)
	if ticks := session.ticks.Load(); ticks > chunks*3/4 {
		t.Errorf("%d chunks took %d ticks, want them sent without waiting for ticks", chunks, ticks)
	}
}

func TestLoneRequestNeedsNoWakeup(t *testing.T) {
	l, conn := connectToLoop(t, core.OptimizeBalanced, echo(""))
	// A request may coincide with a tick, or come before the loop has waited.
	for range 1000 {
		before := l.wake.Writes()
		for range 2 { // the first request's round has ended when the second is answered
			time.Sleep(time.Millisecond)
			request(t, conn, 1)
		}
		if l.wake.Writes() == before {
			return
		}
	}
	t.Error("the loop writes to its wakeup socket for every request")
}

// Each pause must be followed by a read of every connection, and not just of one.
func TestOptimizingForCPUReadsAllConnections(t *testing.T) {
	_, first := connectToLoop(t, core.OptimizeCPU, echo(""))
	conns := []net.Conn{first}
	for len(conns) < 32 {
		conn, err := net.Dial("unix", SocketName)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conns = append(conns, conn)
	}
	for range 100 { // until a round is not disturbed by other processes
		start := time.Now()
		for _, conn := range conns {
			request(t, conn, 0)
		}
		for _, conn := range conns {
			if _, err := io.CopyN(io.Discard, conn, 1); err != nil {
				t.Fatal(err)
			}
		}
		if time.Since(start) < gatherTime*time.Duration(len(conns)/2) {
			return
		}
	}
	t.Error("the connections are read one at a time, with a pause after each")
}

func TestOptimizingForCPUSpacesOutReads(t *testing.T) {
	l, conn := connectToLoop(t, core.OptimizeCPU, echo(""))
	const requests = 20
	// A busy loop does not pause, and a loop that was descheduled during a turn counts as busy.
	busy := func() bool { return l.load.level.Load() >= gatherLevelMax }
	for ; ; time.Sleep(tickInterval) { // the connection's deadline ends this loop
		start, wasBusy := time.Now(), busy()
		for range requests {
			request(t, conn, 1)
		}
		took := time.Since(start)
		if wasBusy || busy() {
			continue
		}
		if took < requests/4*gatherTime { // a signal may cut some of the pauses short
			t.Errorf("%d requests took %v, want %v between them", requests, took, gatherTime)
		}
		return
	}
}

// introducing is a session that reports its connection when it gets a request.
type introducing struct {
	echoSession
	refs chan mail.ConnRef
}

func (s *introducing) Open(c *Conn) Session { s.conn = c; return s }
func (s *introducing) Receive([]byte)       { s.refs <- s.conn.ref }

func TestInlineTurnWritesResponses(t *testing.T) {
	session := &introducing{refs: make(chan mail.ConnRef, 1)}
	l, conn := connectToLoop(t, core.OptimizeBalanced, session)
	request(t, conn, 0)
	responses := l.reactor.links[0].Responses
	responses.Stage(mail.Response{Conn: <-session.refs})
	responses.Publish()
	for start := time.Now(); !l.wake.TurnInline(); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatal("an idle loop never allows an inline turn")
		}
	}
	if responses.Len() > 0 {
		t.Error("the response is still in the ring after the inline turn")
	}
	if _, err := io.CopyN(io.Discard, conn, 1); err != nil {
		t.Fatal(err)
	}
}
