package s3test

import (
	"net"
	"sync"
	"testing"
	"time"
)

// SlowProxy returns the address of a TCP proxy for the server, which waits before it forwards each
// piece of up to 256 KiB in either direction. The proxy stops when the test ends.
func (s *Server) SlowProxy(t testing.TB, delay time.Duration) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer client.Close()
				server, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Address)
				if err != nil {
					return
				}
				defer server.Close()
				ended := make(chan struct{}, 2)
				running.Go(func() { forward(server, client, delay); ended <- struct{}{} })
				running.Go(func() { forward(client, server, delay); ended <- struct{}{} })
				select {
				case <-ended:
				case <-t.Context().Done():
				}
			})
		}
	})
	return listener.Addr().String()
}

// forward copies until either connection ends.
func forward(to, from net.Conn, delay time.Duration) {
	piece := make([]byte, 256<<10)
	for {
		n, err := from.Read(piece)
		if err != nil {
			return
		}
		time.Sleep(delay)
		if _, err := to.Write(piece[:n]); err != nil {
			return
		}
	}
}
