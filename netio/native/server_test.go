package native

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestServerProducesAndFetches(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		t.Run(host, func(t *testing.T) {
			config := testConfig(t)
			config.Network.Host = host
			config.Network.AdvertisedHost = host
			c := newCluster(t, config, 2, 2)
			cl := c.connect(t)
			m := decode(t, []frame{cl.ask(&proto.MetadataRequest{})}, &proto.MetadataResponse{})
			if len(m.Topics) != 2 || len(m.Brokers) != 1 || m.Brokers[0].Host != host {
				t.Fatalf("metadata: %+v", m)
			}
			if port := c.server.Addresses()[0].(*net.TCPAddr).Port; int(m.Brokers[0].Port) != port {
				t.Fatalf("advertised port %d, listening on %d", m.Brokers[0].Port, port)
			}
			for partition := range uint32(8) {
				small, large := testBatch(t, 3, 100), testBatch(t, 2, 300<<10)
				for i, batch := range [][]byte{small, large} {
					p := decode(t, []frame{cl.ask(produce(partition, batch))},
						&proto.ProduceResponse{})
					if p.BaseOffset != int64(3*i) || p.Durability != proto.DurabilitySync {
						t.Fatalf("produce %d: %+v", i, p)
					}
				}
				got := decode(t, []frame{cl.ask(fetch(partition, 0))}, &proto.FetchResponse{})
				first, rest, err := proto.NextBatch(got.Batches)
				if err != nil {
					t.Fatal(err)
				}
				second, err := proto.ParseBatch(rest)
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(first[8:], small[8:]) || !bytes.Equal(second[8:], large[8:]) {
					t.Fatal("the batches came back changed")
				}
			}
		})
	}
}

// A client gets the error even if the broker has not read all of its input.
func TestServerReportsWhyItClosesAConnection(t *testing.T) {
	c := newCluster(t, testConfig(t), 1, 1)
	cl := c.dial(t)
	go cl.conn.Write(bytes.Repeat([]byte("GET / HTTP/1.1\r\n"), 50_000))
	wantError(t, cl.wantClosed(), 0, proto.CodeFrameTooLarge)
}

func TestServerHandshakeDeadline(t *testing.T) {
	config := testConfig(t)
	config.Network.HandshakeTimeout = 150 * time.Millisecond
	c := newCluster(t, config, 1, 1)
	c.clock.frozenAt.Store(c.clock.Monotonic()) // so that HELLO is in time on any machine
	silent, served := c.dial(t), c.connect(t)
	c.clock.frozenAt.Store(0)
	wantError(t, silent.wantClosed(), 0, proto.CodeHandshakeRequired)
	decode(t, []frame{served.ask(&proto.PingRequest{})}, &proto.PingResponse{})
}

func TestServerLimitsConnections(t *testing.T) {
	config := testConfig(t)
	config.Network.MaxConnections = 3
	config.Network.MaxConnectionsPerIP = 2
	c := newCluster(t, config, 2, 1)
	first, _ := c.connect(t), c.connect(t)
	third := c.dial(t)
	if e := wantError(t, third.wantClosed(), 0, proto.CodeTooManyConnections); e.Limit != 2 {
		t.Fatalf("limit %d, want that of one address", e.Limit)
	}
	if n := c.server.ConnectionsRejected(); n != 1 {
		t.Fatalf("%d refused", n)
	}
	// Closing a connection lets a new one in.
	first.conn.Close()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		cl := c.dial(t)
		if f := cl.ask(&proto.HelloRequest{Magic: proto.Magic}); f.header.Command == proto.CommandHello {
			break
		}
		cl.conn.Close() // the server explains only a limited number of rejections at a time
		if time.Now().After(deadline) {
			t.Fatal("no room after a connection has left")
		}
	}
}

// Connections are spread over the reactors.
func TestServerSpreadsConnections(t *testing.T) {
	c := newCluster(t, testConfig(t), 3, 1)
	c.clock.frozenAt.Store(c.clock.Monotonic()) // or a reactor that is descheduled counts as busy
	for range 9 {
		c.connect(t)
	}
	for i, s := range c.server.Stats() {
		if n := s.Connections; n != 3 {
			t.Errorf("reactor %d has %d connections, want 3", i, n)
		}
	}
}

func TestServerListenErrors(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, x := range []struct {
		host string
		port int
		want string
	}{
		{"127.0.0.1", taken.Addr().(*net.TCPAddr).Port, "network.port"},
		{"192.0.2.1", 0, "network.host"},
		{"no-such-host.invalid", 0, "network.host"},
	} {
		config := testConfig(t)
		config.Network.Host, config.Network.Port = x.host, x.port
		link := &mail.Link{Requests: ring.NewSPSC[mail.Request](1),
			Responses: ring.NewSPSC[mail.Response](1), Shard: &kicks{}}
		views := &mail.Views{}
		views.Publish(&testView{})
		server, err := netio.NewServer(netio.ServerOptions{
			Config: config, Links: [][]*mail.Link{{link}}, Views: views, Clock: realClock{},
			Log:       slog.New(slog.DiscardHandler),
			Listeners: []netio.Listener{NewListener(config, 1, nil)},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := server.Start(); err == nil || !strings.Contains(err.Error(), x.want) ||
			!strings.Contains(err.Error(), x.host) {
			t.Errorf("listening on %s:%d: %v, want an error that names %s", x.host, x.port, err,
				x.want)
		}
	}
}

// The IPv6 wildcard also serves IPv4. A host name serves all of its addresses on one port.
func TestServerDualStack(t *testing.T) {
	for _, host := range []string{"::", "localhost"} {
		config := testConfig(t)
		config.Network.Host = host
		c := newCluster(t, config, 1, 1)
		port := c.server.Addresses()[0].(*net.TCPAddr).Port
		hosts := []string{"127.0.0.1", "::1"}
		if host == "localhost" {
			var err error
			if hosts, err = net.LookupHost(host); err != nil {
				t.Fatal(err)
			}
		}
		for _, to := range hosts {
			conn, err := net.Dial("tcp", net.JoinHostPort(to, strconv.Itoa(port)))
			if err != nil {
				t.Fatalf("%s does not serve %s: %v", host, to, err)
			}
			cl := &client{t: t, conn: conn}
			decode(t, []frame{cl.ask(&proto.HelloRequest{Magic: proto.Magic})},
				&proto.HelloResponse{})
			conn.Close()
		}
	}
}

// A shutdown finishes requests in flight and rejects new ones.
func TestServerShutdown(t *testing.T) {
	c := newCluster(t, testConfig(t), 2, 1)
	cl := c.connect(t)
	c.paused[0].Lock()
	cl.send(produce(0, testBatch(t, 1, 100)))
	// the PRODUCE has arrived
	decode(t, []frame{cl.ask(&proto.PingRequest{})}, &proto.PingResponse{})
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		done <- c.shutdown(ctx)
	}()
	// Requests are accepted until draining begins, and wait for the stalled shard.
	for {
		id := cl.send(&proto.MetadataRequest{})
		if f := cl.read(); f.header.Command != proto.CommandMetadata {
			wantError(t, []frame{f}, id, proto.CodeShuttingDown)
			break
		}
	}
	if conn, err := net.Dial("tcp", c.server.Addresses()[0].String()); err == nil {
		conn.Close()
		t.Error("a new connection was accepted")
	}
	select {
	case err := <-done:
		t.Fatalf("the server was down with a request under way: %v", err)
	default:
	}
	c.paused[0].Unlock()
	got := cl.wantClosed()
	if len(got) != 2 {
		t.Fatalf("got %v, want the answer and a farewell", got)
	}
	decode(t, got[:1], &proto.ProduceResponse{})
	wantError(t, got[1:], 0, proto.CodeShuttingDown)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestServerShutdownLate(t *testing.T) {
	c := newCluster(t, testConfig(t), 1, 1)
	cl := c.connect(t)
	c.paused[0].Lock()
	defer c.paused[0].Unlock()
	cl.send(produce(0, testBatch(t, 1, 100)))
	decode(t, []frame{cl.ask(&proto.PingRequest{})}, &proto.PingResponse{})
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if err := c.shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v, want that the time was over", err)
	}
	wantError(t, cl.wantClosed(), 0, proto.CodeShuttingDown)
}

// A long poll does not delay the shutdown.
func TestServerShutdownWithLongPoll(t *testing.T) {
	c := newCluster(t, testConfig(t), 1, 1)
	cl := c.connect(t)
	c.paused[0].Lock() // as if it waited for data
	id := cl.send(fetch(0, 0))
	decode(t, []frame{cl.ask(&proto.PingRequest{})}, &proto.PingResponse{})
	if err := c.shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	c.paused[0].Unlock()
	got := cl.wantClosed()
	if len(got) != 2 {
		t.Fatalf("got %v, want a refusal and a farewell", got)
	}
	wantError(t, got[:1], id, proto.CodeShuttingDown)
	wantError(t, got[1:], 0, proto.CodeShuttingDown)
}

// Many clients each have many requests in flight, on several reactors and shards. Some disconnect
// midway.
func TestServerManyClients(t *testing.T) {
	c := newCluster(t, testConfig(t), 3, 2)
	var all sync.WaitGroup
	for i := range 12 {
		all.Add(1)
		cl := c.connect(t)
		go func() {
			defer all.Done()
			const count = 200
			batch, large := testBatch(t, 2, 100), testBatch(t, 1, 200<<10)
			go func() {
				var stream []byte
				for n := range uint64(count) {
					m := produce(uint32(n)%8, batch)
					if n%50 == 7 {
						m.Batch = large
					}
					stream = proto.AppendFrame(stream, 100+n, m)
				}
				if i%4 == 3 {
					stream = stream[:len(stream)/2]
				}
				cl.conn.Write(stream)
				if i%4 == 3 {
					cl.conn.Close()
				}
			}()
			if i%4 == 3 {
				return
			}
			for range count {
				f, err := cl.next()
				if err != nil || f.header.Command != proto.CommandProduce {
					t.Errorf("client %d: %v %v", i, f.header, err)
					return
				}
			}
		}()
	}
	all.Wait()
	// All slabs are released, including those of clients that disconnected.
	deadline := time.Now().Add(10 * time.Second)
	for _, links := range c.links {
		for _, link := range links {
			for link.Arena.(*testArena).out.Load() != 0 {
				if time.Now().After(deadline) {
					t.Fatalf("%d slabs are lost", link.Arena.(*testArena).out.Load())
				}
				runtime.Gosched()
			}
		}
	}
}

// A consumer with a slow socket gets everything, because the broker polls the socket for progress.
func TestServerManyChunks(t *testing.T) {
	c := newCluster(t, testConfig(t), 1, 1)
	cl := c.connect(t)
	batch := testBatch(t, 1, 500<<10)
	const count = 40
	for range count {
		decode(t, []frame{cl.ask(produce(0, batch))}, &proto.ProduceResponse{})
	}
	_ = cl.conn.(*net.TCPConn).SetReadBuffer(16 << 10)
	id := cl.send(&proto.SubscribeRequest{Add: []proto.SubscribePartition{subscribe(0, 0, 1)},
		CreditBytes: 1 << 40})
	for next := int64(0); next < count; {
		f := cl.read()
		if f.header.Command == proto.CommandSubscribe {
			continue
		}
		m := pushes(t, []frame{f})[0]
		got, err := proto.ParseBatch(m.Batches)
		if err != nil || f.header.RequestID != id || got.BaseOffset() != next {
			t.Fatalf("offset %d, want %d: %v", got.BaseOffset(), next, err)
		}
		next = got.NextOffset()
	}
}

// A client that reads nothing is disconnected, and the memory held for it is bounded.
func TestServerClosesSlowReaders(t *testing.T) {
	config := testConfig(t)
	config.Network.SendBufferMax = 2 << 20
	config.Network.SlowReaderTimeout = 300 * time.Millisecond
	c := newCluster(t, config, 1, 1)
	cl := c.connect(t)
	batch := testBatch(t, 1, 900<<10)
	const count = 60
	for range count {
		decode(t, []frame{cl.ask(produce(0, batch))}, &proto.ProduceResponse{})
	}
	slow := c.connect(t)
	slow.send(&proto.SubscribeRequest{Add: []proto.SubscribePartition{subscribe(0, 0, 1)},
		CreditBytes: 1 << 40})
	for deadline := time.Now().Add(15 * time.Second); ; {
		var failures uint64
		for _, s := range c.server.Stats() {
			failures += s.Failures[proto.CodeSlowConsumer]
		}
		if failures == 1 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the slow reader is still there")
		}
	}
	// If the slow client finally reads, it gets the data that was already sent, and then the error.
	got := slow.wantClosed()
	wantError(t, got[len(got)-1:], 0, proto.CodeSlowConsumer)
	if n := len(pushes(t, got)); n == count {
		t.Error("everything was pushed to a client that did not read")
	}
	decode(t, []frame{cl.ask(&proto.PingRequest{})}, &proto.PingResponse{})
}

// Steady producing allocates nothing. The test counts all of the process's allocations, so its
// client and shard do not allocate either.
func TestServerAllocatesNothing(t *testing.T) {
	config := testConfig(t)
	c := newQuietCluster(t, config)
	cl := c.connect(t)
	frameBytes := proto.AppendFrame(nil, 77, produce(0, testBatch(t, 1, 300)))
	response := make([]byte, 4096)
	round := func() {
		if _, err := cl.conn.Write(frameBytes); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(cl.conn, response[:c.responseBytes]); err != nil {
			t.Fatal(err)
		}
	}
	for range 2000 {
		round()
	}
	// Unlike runtime/metrics, which counts small objects late and in bulk, ReadMemStats is exact.
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	const rounds = 5000
	for range rounds {
		round()
	}
	runtime.ReadMemStats(&after)
	// Other code in the process allocates occasionally. One allocation per ten requests would
	// indicate an allocating path.
	if n := after.Mallocs - before.Mallocs; n > rounds/10 {
		t.Errorf("%d allocations in %d requests", n, rounds)
	}
}
