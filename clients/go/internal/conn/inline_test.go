package conn

import (
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

func tcpPair(t *testing.T) (*Conn, *peer) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return pairOver(t, near, far, 1<<30, 1<<20, NewPatience(time.Minute, true))
}

func startAlone(t *testing.T, c *Conn, bytes int) chan error {
	outcome := make(chan error, 2)
	if err := c.Start(&Request{Message: &proto.ProduceRequest{}, Bulk: make([]byte, bytes), Alone: true,
		Done: func(_ []byte, err error) bool { outcome <- err; return false }}); err != nil {
		t.Error(err)
	}
	return outcome
}

func TestFailedInlineWriteCompletesItsRequest(t *testing.T) {
	c, _ := tcpPair(t)
	if err := c.net.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	outcome := startAlone(t, c, 100)
	if c.Err() == nil {
		t.Error("Start returned without writing the request")
	}
	if c.Close(); len(outcome) != 1 || !errors.Is(<-outcome, ErrDisconnected) {
		t.Error("want exactly one call of Done, with ErrDisconnected")
	}
}

func TestStartDoesNotWaitForABrokerThatStopsReading(t *testing.T) {
	overPipe, _ := pair(t, 1<<30, 1<<20)
	overTCP, _ := tcpPair(t)
	for _, c := range []*Conn{overPipe, overTCP} {
		for range 16 << 10 { // more than a socket's buffers hold
			startAlone(t, c, 1<<10)
		}
		if err := c.Err(); err != nil {
			t.Errorf("Start blocked until the connection ended: %v", err)
		}
	}
}

func TestInlineWritesKeepFramesInOrder(t *testing.T) {
	const each = 300
	c, p := tcpPair(t)
	var senders sync.WaitGroup
	defer senders.Wait()
	for _, bytes := range []int{100, 2 * InlineBytesMax} {
		senders.Go(func() {
			for range each {
				<-startAlone(t, c, bytes)
			}
		})
	}
	for i := range uint64(2 * each) {
		h, _ := p.frame()
		if h.RequestID != i+2 {
			c.Close()
			t.Fatalf("got request %d, want %d", h.RequestID, i+2)
		}
		p.send(h.RequestID, &proto.ProduceResponse{})
	}
}

func TestSmallRequestIsWrittenInlineBesideALongPoll(t *testing.T) {
	c, p := tcpPair(t)
	startAlone(t, c, 100)
	p.frame()
	if err := c.net.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if startAlone(t, c, 100); c.Err() == nil {
		t.Error("Start returned without writing the request")
	}
}
