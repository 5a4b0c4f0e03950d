package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// admin owns the metadata partition's log and the state derived from it.
//
// Invariants: metadata holds exactly the applied commands, all of which are durable. queued holds
// the later commands, in log order. applied is the change being sent to the shards, or nil. The
// published view reflects the last finished change, so no reactor sees a partition before its shard
// has it.
type admin struct {
	machine  *Machine
	replica  replica.Replica
	metadata *cluster.Metadata
	queued   core.Queue[*change]
	applied  *change
	builder  proto.BatchBuilder
	ids      producerIDs
	level    levelFile
	member   *member // of the metadata group; nil on a standalone broker

	quota *mail.Quota // of the request that is being handled; nil if it has none

	serving   bool // recovery has finished: replays no longer change the state
	ready     bool // the node is registered and a view published
	replayErr error
}

// Metadata returns the metadata on the shard that owns it, and nil on other shards. Startup reads
// it before the shards serve.
func (m *Machine) Metadata() *cluster.Metadata {
	if m.admin == nil {
		return nil
	}
	return m.admin.metadata
}

// Ready reports whether the shard may serve: on the metadata's shard, once the
// node is registered.
func (m *Machine) Ready() bool { return m.admin == nil || m.admin.ready }

func (a *admin) publish() { a.show(a.metadata.View()) }

// show publishes a view. The node has to be registered before it is ready.
func (a *admin) show(view core.View) {
	a.ready = len(view.Brokers()) > 0 && (a.member == nil || a.member.mayServe())
	a.machine.Ports.Out.Publish(view)
}

// append writes one command as a single-record batch. If reserve is set, the write is accepted even
// when the disk is full.
func (a *admin) append(command []byte, reserve bool) (next core.Offset, refused *proto.Error) {
	m := a.machine
	a.builder.Reset(proto.CodecNone)
	record := proto.Record{Timestamp: max(0, m.Wall/int64(time.Millisecond)),
		Value: command}
	err := a.builder.Append(&record)
	core.Assert(err == nil, "a metadata command must fit in a batch")
	batch, err := a.builder.Build()
	core.Assert(err == nil, "a batch of one record can be built")
	if len(batch) > core.RequestBytesMax {
		return 0, proto.CodeInvalidRequest.Errorf("the change is %d bytes; the limit is %d",
			len(batch), core.RequestBytesMax)
	}
	// Leave room for padding after the batch. Use the heap, because the tail cache may hold the
	// whole arena, which would stall every failover.
	slab := core.HeapSlabs{}.Get(core.BatchRoomBytes + len(batch) + core.DiskAlignment)
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	batch = proto.Batch(slab.Bytes[core.BatchRoomBytes : core.BatchRoomBytes+len(batch)])
	m.Entry = segment.Entry{
		Slab: slab, Start: core.BatchRoomBytes, Bytes: uint32(len(batch)), Span: 1,
		MaxTimestamp: record.Timestamp, RecordsCRC: batch.RecordsCRC(), Level: core.DurabilitySync,
		AppendTime: m.Stamp,
		Reserve:    reserve,
	}
	base, err := a.replica.Append(batch, &m.Entry)
	if err != nil {
		slab.Release()
		return 0, port.StorageError(err)
	}
	return base + 1, nil
}
