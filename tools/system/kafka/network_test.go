package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// network is a set of proxies for all traffic between a cluster's nodes, and from Kafka clients. As TCP
// does, it holds the bytes of a partitioned connection, and delivers them late when the partition heals.
// A node is named by nodeName, and a client by its client ID.
type network struct {
	t       *testing.T
	mu      sync.Mutex
	changed sync.Cond
	isCut   func(from, to string) bool // nil unless there is a partition
	holding int                        // connections
	clients map[string][]net.Conn      // Kafka clients' connections, by node
}

func nodeName(id int) string { return fmt.Sprint("node-", id) }

// startClusterOnNetwork is like startCluster. A broker's kafka field still bypasses the network.
func startClusterOnNetwork(t *testing.T) ([]*broker, *network) {
	n := &network{t: t, clients: make(map[string][]net.Conn)}
	n.changed.L = &n.mu
	t.Cleanup(n.heal)
	c, nodes := newCluster(t)
	var seed string
	for _, b := range nodes {
		_, port, _ := net.SplitHostPort(n.proxy(nodeName(b.ID), b.kafka, readClientID))
		peers := n.proxy(nodeName(b.ID), b.Peers, readNodeName)
		b.Set("kafka.advertised-host=127.0.0.1", "kafka.advertised-port="+port, "cluster.advertised="+peers)
		if seed == "" {
			seed = peers
		} else {
			b.Set("cluster.seeds=" + seed)
		}
	}
	return startNodes(t, c, nodes), n
}

func readNodeName(r io.Reader) (string, error) {
	hello, err := link.ReadHello(r)
	return nodeName(int(hello.Node)), err
}

func readClientID(r io.Reader) (string, error) {
	request, err := readFrame(r)
	if err != nil {
		return "", err
	}
	length := max(0, int16(binary.BigEndian.Uint16(request[8:])))
	return string(request[10:][:length]), nil
}

// proxy returns an address that leads to a node's port. identify reads the name of whoever connects.
func (n *network) proxy(node, address string, identify func(io.Reader) (string, error)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:"+freePort(n.t))
	must(n.t, err)
	n.t.Cleanup(func() { listener.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		var first bytes.Buffer
		from, err := identify(io.TeeReader(client, &first))
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		if !strings.HasPrefix(from, "node-") {
			n.mu.Lock()
			n.clients[node] = append(n.clients[node], client)
			n.mu.Unlock()
		}
		go n.copy(server, io.MultiReader(&first, client), from, node)
		n.copy(client, server, from, node)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return listener.Addr().String()
}

// copy forwards one direction of a connection, including its end.
func (n *network) copy(w io.WriteCloser, r io.Reader, from, to string) {
	defer w.Close()
	for b := make([]byte, 32<<10); ; {
		count, readErr := r.Read(b)
		n.mu.Lock()
		for n.isCut != nil && n.isCut(from, to) {
			n.holding++
			n.changed.Wait()
			n.holding--
		}
		n.mu.Unlock()
		if _, err := w.Write(b[:count]); err != nil || readErr != nil {
			return
		}
	}
}

// isolateNode separates a node from the other nodes. Clients can still reach it.
func (n *network) isolateNode(b *broker) {
	n.cut(func(from, to string) bool {
		return strings.HasPrefix(from, "node-") && slices.Contains([]string{from, to}, nodeName(b.ID))
	})
}

// isolateNodeWithClients separates a node and all clients from the other nodes. It closes the clients' connections to
// those, so that no request waits there.
func (n *network) isolateNodeWithClients(b *broker) {
	own := nodeName(b.ID)
	inside := func(name string) bool { return name == own || !strings.HasPrefix(name, "node-") }
	n.cut(func(from, to string) bool { return inside(from) != inside(to) })
	n.mu.Lock()
	defer n.mu.Unlock()
	for node, conns := range n.clients {
		for _, c := range conns {
			if node != own {
				c.Close()
			}
		}
	}
}

// isolateClients separates the clients whose IDs contain a text from all nodes.
func (n *network) isolateClients(text string) {
	n.cut(func(from, _ string) bool { return strings.Contains(from, text) })
}

// cut starts a partition or replaces the current one, and returns once it has stopped some traffic.
func (n *network) cut(isCut func(from, to string) bool) {
	n.mu.Lock()
	n.isCut = isCut
	n.changed.Broadcast() // an earlier partition may have held other connections
	n.mu.Unlock()
	processtest.Eventually(n.t, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.holding > 0
	})
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isCut = nil
	n.changed.Broadcast()
}
