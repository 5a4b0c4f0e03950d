package loop

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func bytesOfRings[T any](rings ...*ring.SPSC[T]) (bytes int) {
	var slot T
	for _, r := range rings {
		if r != nil {
			bytes += int(unsafe.Sizeof(*r)) + r.Cap()*int(unsafe.Sizeof(slot))
		}
	}
	return bytes
}

func TestThePlanCountsTheRings(t *testing.T) {
	sizes := [][2]int{{1, 1}, {3, 5}, {16, 9}, {64, 64}}
	if testing.Short() {
		sizes = sizes[:3]
	}
	for _, threads := range sizes {
		c := testConfig(threads[0], threads[1], func(c *core.Config) {
			c.Memory.Limit, c.Cluster.Listen = core.Size(threads[0])*512*core.MiB, "127.0.0.1:9091"
		})
		n := newNode(Options{Config: c, Cluster: new(Cluster), Disks: memDisks{mem.New()}, Clock: &handClock{now: 1},
			Log: slog.New(slog.DiscardHandler)})
		n.budget.Ingest, n.budget.Links = core.SlabClassBytesMax, core.SlabClassBytesMax // saves address space
		for range c.Broker.Shards {
			n.wakers = append(n.wakers, new(stepWaker))
		}
		if err := n.openDataDir(rand.NewChaCha8([32]byte{})); err != nil {
			t.Fatal(err)
		}
		if err := n.wire(); err != nil {
			t.Fatal(err)
		}
		used := 0
		for shard, nodes := range n.nodes.Shards {
			used += bytesOfRings(n.messages[shard]...) + bytesOfRings(nodes.In, nodes.Out) + bytesOfRings(nodes.Received.SPSC)
			for _, sent := range nodes.Sent {
				used += bytesOfRings(sent.SPSC)
			}
			for _, links := range n.Links {
				used += bytesOfRings(links[shard].Requests) + bytesOfRings(links[shard].Responses)
			}
		}
		n.release()
		if planned := core.PlanMemory(c).Rings; used > planned || used < planned/4*3 {
			t.Errorf("%d shards and reactors: the rings use %d bytes, but the plan has %d", threads, used, planned)
		}
	}
}
