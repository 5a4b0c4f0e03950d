package defaults

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// network has a proxy in front of each node's port for peers. Clients don't use it.
type network struct {
	cutOff atomic.Int32 // the node whose traffic is dropped, or 0
}

// newNetwork must be called before the nodes start.
func newNetwork(t *testing.T, nodes []*processtest.Node) *network {
	n := &network{}
	var seeds []string
	for _, node := range nodes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		processtest.Must(t, err)
		t.Cleanup(func() { listener.Close() })
		go func() {
			for peer, err := listener.Accept(); err == nil; peer, err = listener.Accept() {
				go n.forward(peer, node)
			}
		}()
		node.Set("cluster.advertised=" + listener.Addr().String())
		seeds = append(seeds, listener.Addr().String())
	}
	for _, node := range nodes {
		node.Set("cluster.seeds=" + strings.Join(seeds, ","))
	}
	return n
}

func (n *network) forward(peer net.Conn, to *processtest.Node) {
	defer peer.Close()
	var first bytes.Buffer
	hello, err := link.ReadHello(io.TeeReader(peer, &first))
	if err != nil {
		return
	}
	server, err := net.Dial("tcp", to.Peers)
	if err != nil {
		return
	}
	go n.copy(server, io.MultiReader(&first, peer), int32(hello.Node), int32(to.ID))
	n.copy(peer, server, int32(hello.Node), int32(to.ID))
}

// copy forwards one direction of a connection between two nodes.
func (n *network) copy(w io.WriteCloser, r io.Reader, from, to int32) {
	defer w.Close()
	for b := make([]byte, 32<<10); ; {
		count, readErr := r.Read(b)
		if node := n.cutOff.Load(); node != 0 && (node == from || node == to) {
			count = 0
		}
		if _, err := w.Write(b[:count]); err != nil || readErr != nil {
			return
		}
	}
}
