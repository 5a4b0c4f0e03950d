package archive

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// servedRequest is a request that a partition of a core.ArchiveTopic is handling.
type servedRequest struct {
	partition *port.Partition
	host      Host
	caller    port.Caller
	read      segment.Read
}

// Serve handles mail.MessageReadArchive and mail.MessageTrimArchive.
func Serve(p *port.Partition, host Host, m *mail.Message) {
	r := &servedRequest{partition: p, host: host, caller: port.CallerOf(m)}
	if len(m.Body) != 8 || !core.IsArchiveTopic(p.Topic.Name) {
		r.respond(mail.Message{Code: proto.CodeInvalidRequest})
		return
	}
	switch offset := max(core.Offset(binary.BigEndian.Uint64(m.Body)), p.Replica.LogStartOffset()); {
	case m.Kind == mail.MessageTrimArchive:
		r.trim(offset)
	case offset >= p.Replica.LogEndOffset() && p.Confirmations.Len() == 0:
		// The caller will conclude that its jobs are lost, so a deposed leader must not respond.
		p.Confirm(0, r)
	case offset >= p.StableOffset(), !p.Shard.HasReadMemory(readBytesMax):
		r.respond(mail.Message{Code: proto.CodeOverloaded})
	default:
		p.Shard.Memory.Responses += readBytesMax
		r.read = segment.Read{Offset: offset, Limit: p.StableOffset(), BytesMax: readBytesMax,
			RecordsMax: recordsMax, Owner: r, Internal: true}
		p.Read(&r.read)
	}
}

func (r *servedRequest) trim(before core.Offset) {
	p := r.partition
	if p.Replica.LogStartOffset() < before && before <= p.StableOffset() {
		if _, err := p.Replica.MoveLogStart(before); err != nil {
			r.Failed(port.StorageError(err))
			return
		}
	}
	response := mail.Message{Time: p.Replica.TotalBytesFrom(before),
		Body: binary.BigEndian.AppendUint64(nil, uint64(p.Replica.PinnedBytes(before)))}
	response.SetNextOffset(p.StableOffset())
	r.respond(response)
}

// ReadDone responds with the batches.
func (r *servedRequest) ReadDone(read *segment.Read) {
	switch p, d := r.partition, port.PendingDownload(read.Err); {
	case d != nil && !p.Retired:
		a := r.host.Archiver()
		a.download.Await(d, a) // keeps the download going until the caller asks again
		r.respond(mail.Message{Code: proto.CodeOverloaded})
	case read.Err != nil:
		p.GiveUpCorrupt(read)
		r.Failed(p.ReadError(read))
	case read.Next <= read.Offset:
		r.respond(mail.Message{Code: proto.CodeOverloaded})
	default:
		response := mail.Message{Body: bytes.Join(read.Slices, nil)}
		response.SetNextOffset(read.Next)
		r.respond(response)
	}
	read.Release()
	r.partition.Shard.Memory.Responses -= readBytesMax
}

// Committed responds that the archive has no more records.
func (r *servedRequest) Committed() {
	var response mail.Message
	response.SetNextOffset(math.MaxInt64)
	r.respond(response)
}

// Failed responds with an error.
func (r *servedRequest) Failed(err *proto.Error) {
	r.respond(mail.Message{Code: err.Code, Body: []byte(err.Text)})
}

func (r *servedRequest) respond(response mail.Message) {
	r.partition.Shard.RespondToRPC(r.caller.From, r.caller.RequestID, response)
}
