package upgrade

import (
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// network carries the connections between nodes through proxies, so that it can cut a node off. Clients
// still reach that node.
type network struct {
	isolated atomic.Int32 // the ID of the node that is cut off, or 0
}

// attach puts a proxy in front of a node's cluster port, before the node's first start.
func (w *network) attach(n *processtest.Node) io.Closer {
	listen := must(process.FreeAddress())
	n.Set("cluster.listen="+listen, "cluster.advertised="+n.Peers)
	proxy := must(net.Listen("tcp", n.Peers))
	go func() {
		for in, err := proxy.Accept(); err == nil; in, err = proxy.Accept() {
			go w.forward(in, int32(n.ID), listen)
		}
	}()
	return proxy
}

// helloNodeAt is the position of the dialing node's ID in a connection's first frame; see cluster/link.
const helloNodeAt = 32

func (w *network) forward(in net.Conn, node int32, address string) {
	defer in.Close()
	hello := make([]byte, helloNodeAt+4)
	if _, err := io.ReadFull(in, hello); err != nil {
		return
	}
	dialer := int32(binary.BigEndian.Uint32(hello[helloNodeAt:]))
	hold := func() {
		for id := w.isolated.Load(); id != 0 && (id == node || id == dialer); id = w.isolated.Load() {
			time.Sleep(50 * time.Millisecond)
		}
	}
	hold()
	out, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(heldWriter{to, hold}, from)
		hold() // a node that is cut off doesn't learn that its peer has closed the connection
		to.Close()
	}
	_, _ = out.Write(hello) // if this fails, so does pass
	go pass(in, out)
	pass(out, in)
}

// heldWriter calls hold before each write.
type heldWriter struct {
	to   io.Writer
	hold func()
}

func (w heldWriter) Write(b []byte) (int, error) {
	w.hold()
	return w.to.Write(b)
}
