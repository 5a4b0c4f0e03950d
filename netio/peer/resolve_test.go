package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
)

// respondToQuery answers one DNS query on a stream (RFC 1035, section 4): every name is 127.0.0.host.
func respondToQuery(c net.Conn, host byte) {
	defer c.Close()
	var length uint16
	if binary.Read(c, binary.BigEndian, &length) != nil {
		return
	}
	m := make([]byte, length)
	if _, err := io.ReadFull(c, m); err != nil {
		return
	}
	const headerBytes, typeA = 12, 1
	nameEnd := headerBytes + bytes.IndexByte(m[headerBytes:], 0) + 1
	m = m[:nameEnd+4]
	m[2], m[3], m[11] = 0x81, 0x80, 0 // a response, without additional records
	if binary.BigEndian.Uint16(m[nameEnd:]) == typeA {
		m[7] = 1 // answer
		m = append(m, 0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, host)
	}
	_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(m))), m...))
}

func TestNameIsResolvedAtEachAttempt(t *testing.T) {
	var host atomic.Uint32
	system := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = system })
	net.DefaultResolver = &net.Resolver{PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go respondToQuery(far, byte(host.Load()))
			return near, nil
		}}

	opened := false
	moved, n := newNode(t, 2, nil), newNode(t, 1, func(*testNode, *link.Session) { opened = true })
	_, port, _ := net.SplitHostPort(*moved.address.Load())
	former, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Skipf("the loopback has no second address: %v", err)
	}
	defer former.Close()
	host.Store(2)
	go func() {
		for c, err := former.Accept(); err == nil; c, err = former.Accept() {
			host.Store(1)
			c.Close()
		}
	}()
	moved.address.Store(new("node2.test.:" + port))
	n.connect(moved)
	n.await("a link to the new address", func() bool { return opened })
}
