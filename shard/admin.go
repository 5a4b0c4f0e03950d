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

// admin owns the metadata partition's log and the state that it makes.
//
// Invariants: metadata holds exactly the commands of the log that have been
// applied, all of them durable; queued holds those behind them, in log order;
// applied is the one that shards are being told, or nil. The published view
// is of the state after the last finished change, so no reactor sees a partition
// before its shard has it.
type admin struct {
	machine  *Machine
	replica  replica.Replica
	metadata *cluster.Metadata
	queued   core.Queue[*change]
	applied  *change
	builder  proto.BatchBuilder
	ids      producerIDs
	level    levelFile
	member   *member // of the metadata group; nil: this node decides alone

	quota *mail.Quota // of the request that is being handled; nil if it has none

	serving   bool // recovery is over: replays no longer touch the state
	ready     bool // the node is registered and a view published
	replayErr error
}

// Metadata is the state on the shard that owns it, nil elsewhere. Start-up reads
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

// append writes one command as a record of its own batch. reserve says that it is taken while the
// disk is full.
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
	// Behind the batch there is room for its padding.
	// Not from the arena: the tail cache may hold all of that, and every failover would wait.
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
