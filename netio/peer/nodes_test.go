package peer

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// socketNode is a node with real threads and sockets. The test's goroutine plays all its shards.
type socketNode struct {
	*Nodes
	t    *testing.T
	mail mail.Nodes

	dialed   map[core.ShardID]uint64 // connection IDs
	accepted int                     // PacketOpened of accepted links, summed over the shards
	batches  []int                   // received, by link thread
	acked    int
	messages int // from the control link
}

func (*socketNode) Kick() {}

// nodeCertificates creates a CA and the certificates of nodes 1 and 2 in dir.
func nodeCertificates(t *testing.T, dir string) (stores [2]*secure.Store) {
	ca, err := certgen.OpenCA(dir)
	for i := 0; i < len(stores) && err == nil; i++ {
		name := fmt.Sprint("node-", i+1)
		files := certgen.FilesOf(dir, name)
		if err = ca.Issue(files, []string{name}, time.Hour, x509.ExtKeyUsageServerAuth,
			x509.ExtKeyUsageClientAuth); err == nil {
			stores[i], err = secure.Open(secure.Options{CertFile: files.Cert, KeyFile: files.Key,
				CAFile: certgen.FilesOf(dir, "ca").Cert, Mutual: true})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return stores
}

// startSocketNode starts a member of a cluster of two nodes whose addresses are not known yet.
func startSocketNode(t *testing.T, id core.NodeID, shards int, store *secure.Store) *socketNode {
	threads, clock := max(1, shards/4), core.NewSystemClock()
	n := &socketNode{t: t, dialed: map[core.ShardID]uint64{}, batches: make([]int, threads)}
	n.mail.Credit, n.mail.LinkThreads = 64<<20, make([]mail.Kicker, threads)
	n.mail.Clock = &core.ClusterClock{Machine: clock, SkewMax: time.Hour}
	for range shards {
		memory, err := arena.New(2 << 20)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = memory.Abandon() })
		shard := mail.NodesLink{Out: ring.NewSPSC[mail.Message](8), In: ring.NewSPSC[mail.Message](1024),
			Received: mail.NewPackets(4), Arena: memory, Shard: n, Waker: n}
		for range threads {
			shard.Sent = append(shard.Sent, mail.NewPackets(1024))
		}
		n.mail.Shards = append(n.mail.Shards, shard)
	}
	n.mail.Members.Publish(viewOf("1", "", ""))
	var err error
	if n.Nodes, err = ConnectNodes(NodesOptions{Node: id, DirectoryID: [16]byte{byte(id)},
		Listen: "127.0.0.1:0", TLS: store, Mail: &n.mail, Clock: clock,
		Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *socketNode) address() string { return n.listener.socket.Addr().String() }

// socketPair is two connected nodes.
type socketPair [2]*socketNode

func connectPair(t *testing.T, shards [2]int, stores [2]*secure.Store) (p socketPair) {
	for i := range p {
		p[i] = startSocketNode(t, core.NodeID(i+1), shards[i], stores[i])
	}
	for _, n := range p {
		n.mail.Members.Publish(viewOf("1", p[0].address(), p[1].address()))
		n.mail.Kicker.Kick()
	}
	for i, n := range p {
		p.await("all links", func() bool {
			return len(n.dialed) == shards[i] && n.accepted == shards[0]*shards[1]
		})
	}
	return p
}

// await runs the turns of all shards until ok returns true.
func (p socketPair) await(what string, ok func() bool) {
	for deadline := time.Now().Add(30 * time.Second); !ok(); time.Sleep(100 * time.Microsecond) {
		for _, n := range p {
			for shard := range n.mail.Shards {
				n.turn(core.ShardID(shard))
			}
		}
		if time.Now().After(deadline) {
			p[0].t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// turn consumes a shard's input, acks its batches, and publishes its output.
func (n *socketNode) turn(id core.ShardID) {
	shard := &n.mail.Shards[id]
	for m, ok := shard.In.Pop(); ok; m, ok = shard.In.Pop() {
		if m.Kind == mail.MessageConsensus {
			n.messages++
		}
	}
	for p := shard.Received.Peek(); p != nil; p = shard.Received.Peek() {
		n.handle(id, p)
		if p.Slab != nil {
			p.Slab.Release()
		}
		shard.Received.Advance()
	}
	if shard.Received.Done() {
		n.mail.LinkThreads[core.LinkThreadOf(id, len(shard.Sent))].Kick()
	}
	for thread, sent := range shard.Sent {
		if sent.Flush() {
			n.mail.LinkThreads[thread].Kick()
		}
	}
}

func (n *socketNode) handle(shard core.ShardID, p *mail.Packet) {
	switch {
	case p.Kind == mail.PacketOpened && p.Dialed:
		n.dialed[shard] = p.Connection
	case p.Kind == mail.PacketOpened:
		n.accepted++
	case p.Kind == mail.PacketClosed:
		n.t.Errorf("shard %d lost its link with %v", shard, p.Peer)
	case p.Kind == mail.PacketAcked:
		n.acked += link.Sequences(p.Body).Len()
	case p.Kind == mail.PacketBatch:
		if e := p.Heads.At(0); e.Partition != core.PartitionID(shard) ||
			!bytes.Equal(p.Body, frameOf(int(e.Bytes))) {
			n.t.Errorf("shard %d got a wrong batch: %+v", shard, e)
		}
		n.batches[mail.ThreadOfConnection(p.Connection)]++
		n.put(shard, mail.Packet{Kind: mail.PacketAck, Connection: p.Connection, Sequence: p.Sequence,
			Cost: p.Cost})
	}
}

func (n *socketNode) put(shard core.ShardID, p mail.Packet) {
	n.mail.Shards[shard].Sent[mail.ThreadOfConnection(p.Connection)].Put(p)
}

// send queues a batch, which the shard's next turn publishes.
func (n *socketNode) send(from, to, size int) {
	n.put(core.ShardID(from), mail.Packet{Kind: mail.PacketBatch, Connection: n.dialed[core.ShardID(from)],
		Peer: link.Address{Shard: core.ShardID(to)}, Body: frameOf(size),
		Entries: []link.Entry{{Partition: core.PartitionID(to), Bytes: uint32(size)}}})
}

func forEachTransport(t *testing.T, test func(*testing.T, [2]*secure.Store)) {
	t.Run("plain", func(t *testing.T) { test(t, [2]*secure.Store{}) })
	t.Run("TLS", func(t *testing.T) { test(t, nodeCertificates(t, t.TempDir())) })
}

func TestEveryShardReachesEveryShardOfANodeWithAnotherShardCount(t *testing.T) {
	forEachTransport(t, func(t *testing.T, stores [2]*secure.Store) {
		shards := [2]int{16, 8}
		p := connectPair(t, shards, stores)
		for i, n := range p {
			for from := range shards[i] {
				for to := range shards[1-i] {
					n.send(from, to, 100+from*to*50)
				}
			}
		}
		const total = 16 * 8
		p.await("all acks", func() bool { return p[0].acked == total && p[1].acked == total })
		for i, n := range p {
			for thread, batches := range n.batches {
				if want := total / (shards[i] / 4); batches != want {
					t.Errorf("link thread %d of a node with %d shards received %d batches, want %d",
						thread, shards[i], batches, want)
				}
			}
		}
	})
}

// The backlog has more slices than one system call accepts, and more bytes than a socket buffers.
func TestLargeBacklogArrivesWhole(t *testing.T) {
	forEachTransport(t, func(t *testing.T, stores [2]*secure.Store) {
		const batches = 1000
		p := connectPair(t, [2]int{1, 1}, stores)
		for i := range batches {
			p[0].send(0, 0, i*37)
		}
		p.await("all acks", func() bool { return p[0].acked == batches })
	})
}

func TestBusyLinkThreadDelaysNeitherControlMessagesNorOtherLinkThreads(t *testing.T) {
	p := connectPair(t, [2]int{8, 8}, [2]*secure.Store{})
	blocked, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	p[1].loopOf(0).Do(func() { close(blocked); <-release })
	<-blocked
	p[0].send(0, 0, 1<<20)
	p[0].send(1, 1, 100)
	p.await("the ack and the Raft message", func() bool {
		// Messages are dropped until the control link is open.
		p[0].mail.Shards[0].Out.Push(mail.Message{Kind: mail.MessageConsensus,
			To: mail.Address{Node: 2}, Body: (&mail.Message{Kind: mail.MessageConsensus}).AppendBody(nil)})
		p[0].mail.Kicker.Kick()
		return p[0].acked > 0 && p[1].messages > 0
	})
	if p[1].batches[0] != 0 {
		t.Error("the blocked thread received a batch")
	}
}

func TestAStuckLinkThreadIsNoticed(t *testing.T) {
	p := connectPair(t, [2]int{1, 1}, [2]*secure.Store{})
	release := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(release) })
	defer unblock()
	p[1].loopOf(0).Do(func() { <-release })
	p.await("the stall", func() bool { return p[1].Stalled() >= 3*link.PingInterval })
	unblock()
	p.await("its end", func() bool { return p[1].Stalled() == 0 })
}

// A HELLO is followed by more data than the listener reads, all in one TLS record. No socket event
// announces the rest of that record.
func TestDataAfterHelloIsNotLost(t *testing.T) {
	forEachTransport(t, func(t *testing.T, stores [2]*secure.Store) {
		const size = 10 << 10
		n := startSocketNode(t, 1, 8, stores[0])
		socket := n.dial()
		if stores[1] != nil {
			config := stores[1].Current().Server.Clone()
			config.InsecureSkipVerify, config.VerifyConnection = true, nil
			config.DynamicRecordSizingDisabled = true
			socket = tls.Client(socket, config)
		}
		b := link.AppendHello(nil, &link.Hello{Node: 2, DirectoryID: [16]byte{2}, Shards: 4, Link: 3,
			Levels: link.Levels{Oldest: core.LevelFloor, Newest: core.LevelNewest}, Credit: 1 << 20})
		b = link.AppendBatch(b, 1, 6, []link.Entry{{Partition: 6, Bytes: size}}, size)
		if _, err := socket.Write(append(b, frameOf(size)...)); err != nil {
			t.Fatal(err)
		}
		socketPair{n, n}.await("the batch", func() bool { return n.batches[1] == 1 })
	})
}

func TestSilentConnectionDelaysNeitherOthersNorShutdown(t *testing.T) {
	n := newNode(t, 1, nil)
	var sockets [2]net.Conn // the second one sends garbage
	for i := range sockets {
		var err error
		if sockets[i], err = net.Dial("tcp", *n.address.Load()); err != nil {
			t.Fatal(err)
		}
		defer sockets[i].Close()
	}
	if _, err := sockets[1].Write(make([]byte, link.HeaderBytes)); err != nil {
		t.Fatal(err)
	}
	n.await("the refusal", func() bool { return len(n.closed) == 1 })
	n.stop()
	if _, err := sockets[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the silent connection read %v, want EOF", err)
	}
}

func TestBusyTimeFollowsTheBusiestLinkThread(t *testing.T) {
	n := &Nodes{loops: []*Loop{{}, {}, {}}, counted: make([]time.Duration, 2)}
	for _, step := range []struct{ first, second, want int64 }{{9, 2, 9}, {1, 5, 14}, {0, 0, 14}} {
		n.loops[0].busy.Add(step.first)
		n.loops[1].busy.Add(step.second)
		if got := int64(n.Busy()); got != step.want {
			t.Errorf("after %+v, the busy time is %d", step, got)
		}
	}
}

// These are the pairs that occur while TLS is turned on by two rolling restarts.
func TestANodeWithOptionalTLSConnectsToNodesWithAndWithoutIt(t *testing.T) {
	dir := t.TempDir()
	required, files := nodeCertificates(t, dir), certgen.FilesOf(dir, "node-1")
	optional, err := secure.Open(secure.Options{CertFile: files.Cert, KeyFile: files.Key,
		CAFile: certgen.FilesOf(dir, "ca").Cert, Mutual: true, Optional: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, other := range []*secure.Store{nil, required[1]} {
		p := connectPair(t, [2]int{1, 1}, [2]*secure.Store{optional, other})
		if _, err := Probe(t.Context(), p[1].address(), NodesOptions{Node: 1, TLS: optional}); err != nil &&
			!errors.As(err, new(*link.Rejection)) {
			t.Errorf("the probe got no response: %v", err)
		}
	}
}
