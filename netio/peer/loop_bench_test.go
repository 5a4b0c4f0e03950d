package peer

import (
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// This benchmark compares links with plain TCP. Each batch gets a response of a few bytes. "one"
// has one batch in flight and measures latency. "many" has 4 MiB in flight and measures throughput.
func BenchmarkBatches(b *testing.B) {
	for _, size := range []int{256, 256 << 10} {
		for _, window := range []int{1, max(1, 4<<20/max(size, 4<<10))} {
			name := fmt.Sprintf("%dB/%d-under-way", size, window)
			b.Run(name+"/bare", func(b *testing.B) { echo(b, size, window) })
			b.Run(name+"/link", func(b *testing.B) { ship(b, size, window) })
		}
	}
}

// echo runs two threads at each end of a plain TCP connection.
func echo(b *testing.B, size, window int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	go func() {
		socket, err := listener.Accept()
		if err != nil {
			return
		}
		defer socket.Close()
		for batch := make([]byte, size); ; {
			if _, err := io.ReadFull(socket, batch); err != nil {
				return
			}
			if _, err := socket.Write(batch[:16]); err != nil {
				return
			}
		}
	}()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer socket.Close()
	b.SetBytes(int64(size))
	b.ReportAllocs()
	b.ResetTimer()
	slots := make(chan struct{}, window)
	go func() {
		for range b.N {
			slots <- struct{}{}
			if _, err := socket.Write(frames[:size]); err != nil {
				return
			}
		}
	}()
	response := make([]byte, 16)
	for range b.N {
		if _, err := io.ReadFull(socket, response); err != nil {
			b.Fatal(err)
		}
		<-slots
	}
}

// benchNode receives all frames into one buffer.
type benchNode struct {
	*testNode
	memory []byte
	sent   int
	done   chan struct{}
}

func (n *benchNode) Allocate(_ *link.Session, _ core.ShardID, head, body int) []byte {
	return n.memory[:head+body]
}
func (n *benchNode) Batch(s *link.Session, b *link.Batch) { s.Ack(b.Sequence, b.Cost) }
func (n *benchNode) Opened(s *link.Session) {
	if s.Dialed() {
		close(n.done)
	}
}

func ship(b *testing.B, size, window int) {
	var nodes [2]*benchNode
	for i := range nodes {
		n := &benchNode{testNode: &testNode{t: b, id: core.NodeID(i + 1),
			clock: core.NewSystemClock()}, memory: make([]byte, 1<<20), done: make(chan struct{})}
		n.owner = n
		n.start(1)
		defer n.stop()
		nodes[i] = n
	}
	sender := nodes[0]
	entries, frame := []link.Entry{{Partition: 17, Bytes: uint32(size)}}, [][]byte{frames[:size]}
	acked := make(chan struct{})
	var send func()
	sender.ship = func(*testNode, *link.Session) { // called after each ack
		if send(); sender.acked[2] == b.N {
			close(acked)
		}
	}
	var l *link.Link
	sender.do(func() {
		l = sender.add(0, nodes[1].testNode)
	})
	<-sender.done
	send = func() {
		for ; sender.sent < b.N && sender.sent-sender.acked[2] < window; sender.sent++ {
			if _, ok := l.Session().SendBatch(0, entries, frame); !ok {
				b.Error("no credit")
				return
			}
		}
	}
	b.SetBytes(int64(size))
	b.ReportAllocs()
	b.ResetTimer()
	sender.loop.Do(send)
	<-acked
}
