package shardtest

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
)

// nullDisk completes every operation at the next reap and stores nothing, so measurements cover
// only the machine and the store.
type nullDisk struct {
	ops  []*core.DiskOp
	done []*core.DiskOp
	file core.FileID
}

func (d *nullDisk) Submit(op *core.DiskOp) bool {
	for each := op; each != nil; each = each.Next {
		each.N, each.Err = len(each.Buf), nil
		if each.Kind == core.DiskOpen || each.Kind == core.DiskCreate {
			d.file++
			each.File = d.file
		}
		d.ops = append(d.ops, each)
	}
	return true
}

func (d *nullDisk) reap(m *shard.Machine) int {
	d.ops, d.done = d.done[:0], d.ops
	for _, op := range d.done {
		m.Complete(op)
	}
	return len(d.done)
}

// slabPool is a slab source that reuses its slabs.
type slabPool struct{ free map[int][]*core.Slab }

func (p *slabPool) Get(n int) *core.Slab {
	class := core.SlabClassBytes(n)
	if free := p.free[class]; len(free) > 0 {
		s := free[len(free)-1]
		p.free[class] = free[:len(free)-1]
		return s.Issue()
	}
	fresh := core.HeapSlabs{}.Get(class)
	return core.NewSlab(fresh.Bytes, p).Issue()
}

func (p *slabPool) Put(s *core.Slab) { p.free[len(s.Bytes)] = append(p.free[len(s.Bytes)], s) }

// nullDiskCacheBytes is small so that the cache fills quickly. Until then, each batch allocates.
const nullDiskCacheBytes = 8 << 20

// NullDiskNode is one machine on a disk that stores nothing, with one topic.
type NullDiskNode struct {
	*Node
	disk  *nullDisk
	slabs *slabPool
	ID    core.PartitionID
	Batch []byte
	crc   uint32
}

// NewNullDisk returns a NullDiskNode whose topic has the given settings.
func NewNullDisk(t testing.TB, settings ...string) *NullDiskNode {
	n := &NullDiskNode{disk: &nullDisk{}, slabs: &slabPool{free: map[int][]*core.Slab{}}}
	n.Node = &Node{T: t, Clock: NewClock(), Defaults: Config, null: n}
	n.create(1)
	n.ID = n.Create("t", 1, settings...).Partitions[0].ID
	n.SetBatch(BatchSpec{Records: 4, Value: 200, Producer: -1})
	n.Outs[0].keep = false
	return n
}

// SetBatch sets the batch that Produce sends.
func (n *NullDiskNode) SetBatch(spec BatchSpec) { n.UseBatch(n.Node.Batch(spec)) }

// UseBatch is like SetBatch, for a batch that has been built.
func (n *NullDiskNode) UseBatch(batch proto.Batch) { n.Batch, n.crc = batch, batch.RecordsCRC() }

// Produce sends the batch.
func (n *NullDiskNode) Produce() {
	m := n.Machines[0]
	slab := n.slabs.Get(core.BatchRoomBytes + len(n.Batch) + core.DiskAlignment)
	copy(slab.Bytes[core.BatchRoomBytes:], n.Batch)
	r := mail.Request{Kind: mail.RequestProduce, Acks: 1, Partition: n.ID, LeaderEpoch: -1,
		Received: n.Clock.monotonic,
		Slab:     slab, Start: core.BatchRoomBytes, Bytes: uint32(len(n.Batch)), RecordsCRC: n.crc}
	m.Receive(&r)
}

// Turns runs count turns of the machine.
func (n *NullDiskNode) Turns(count int) {
	m := n.Machines[0]
	for range count {
		n.Clock.Advance(20 * time.Microsecond)
		n.disk.reap(m)
		m.Tick()
		m.Flush()
	}
}
