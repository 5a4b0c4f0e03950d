package netio

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// ingestChunkBytes is how much is copied before it is checksummed, so that the bytes are still
	// in the CPU cache.
	ingestChunkBytes = 32 << 10

	// recheckBytesMax is the largest batch whose checksum is computed again in one pass. For a
	// larger batch, it is cheaper to combine the checksums of its header and its records.
	recheckBytesMax = 1 << 10

	// directBytesMin is how much of a batch must be outstanding to justify an extra system call
	// that reads straight into the slab.
	directBytesMin = 16 << 10
)

// Ingest copies one connection's record batches into slabs, one batch at a time, and sends them to
// their shards. Each byte is copied and checksummed once, and bytes read into Conn.ReadBuffer are
// not copied at all. Every protocol uses it. The session parses the header before a batch and
// calls:
//
//	e := ingest.Begin(&destination, size, b)   b: all that is left of the event
//	e  = ingest.More(b)                        the next piece, until there are size bytes
//
// Both calls consume the bytes that belong to the batch. After the last byte, the batch is verified
// and sent, and the shard responds with mail.ResponseProduce. An error from either call rejects the
// batch: nothing is kept, no response follows, and the session must skip the remaining bytes. Begin
// makes all checks that do not need the batch's contents. An Ingest must not be copied while a batch
// is in progress, because the reactor may drop the batch to free its memory (see Reactor.preempt).
//
//	slab: [ room for mark and frame header: BatchRoomBytes | batch ... | padding ]
type Ingest struct {
	conn *Conn

	// Corrupt is set if the last batch failed its checksum. It was corrupted in transit, so a retry
	// may succeed.
	Corrupt bool

	slab       *core.Slab // nil when no batch is in progress
	shard      core.ShardID
	size       int
	received   int
	recordsCRC uint32
	request    mail.Request

	position  int        // in the reactor's list of partial batches, from 1; 0 if not listed
	begunTick int64      // Reactor.ticks when the batch was listed
	sender    *Principal // the connection's at that time

	deadLetters deadLetterCheck
	mirrored    bool // Destination.Mirrored of the current batch

	named       *mail.Transaction // Destination.Transaction of the current batch
	transaction *mail.Transaction // of the last transactional batch, with its producer
}

// Destination specifies a batch's partition and the options that its shard needs.
type Destination struct {
	Topic       *core.Topic
	Partition   *core.TopicPartition
	Request     uint64 // request ID, echoed in the response
	LeaderEpoch core.LeaderEpoch
	Acks        proto.Acks
	AnySequence bool  // an unknown producer may start at any sequence
	RepairTime  bool  // a wrong max timestamp in the batch header is corrected, not rejected
	TrustTime   bool  // with RepairTime: a plausible max timestamp in a compressed batch is not checked
	Mirrored    bool  // the batch is in its stored form and keeps its offsets
	Wait        int64 // how long the request may take, in nanoseconds

	// Transaction is nil for a plain batch. Otherwise, the session has authorized its ID and must not
	// change it afterward. If it has a Producer, the batch must have the same one. If not, the batch
	// must have Kafka's transactional bit, and supplies the producer.
	Transaction *mail.Transaction
}

// NewIngest returns an Ingest with no batch in progress.
func NewIngest(c *Conn) Ingest { return Ingest{conn: c} }

// Begin starts receiving a batch of size bytes. b holds all input received so far from the batch's
// first byte on, so it may be shorter or longer than the batch.
func (in *Ingest) Begin(to *Destination, size int, b []byte) *proto.Error {
	in.Corrupt, in.named, in.mirrored = false, to.Transaction, to.Mirrored
	if e := in.checkSize(to.Topic, size); e != nil {
		return e
	}
	if in.conn.Principal.quota.ProduceBytes != 0 {
		if e := in.conn.chargeProduce(size); e != nil {
			return e
		}
	}
	in.deadLetters.update(in.conn, to.Topic)
	r := in.conn.reactor
	if len(b) >= size && packable(b[:size]) && !r.Moving(to.Partition.ID) {
		return in.pack(to, b[:size], len(b))
	}
	shard := r.Shard(to.Partition.ID)
	slab := r.links[shard].Arena.Get(core.BatchRoomBytes + size)
	if slab == nil {
		if slab = r.scavenge(shard, core.BatchRoomBytes+size, in.conn.Principal); slab == nil {
			return r.noSlab(shard, core.BatchRoomBytes+size)
		}
	}
	if size >= core.DirectWriteBytesMin { // the shard copies a smaller batch instead of caching its slab
		r.makeRoom()
	}
	in.slab, in.shard, in.size, in.received, in.recordsCRC = slab, shard, size, 0, 0
	in.request = mail.Request{
		Kind:        mail.RequestProduce,
		Acks:        uint8(to.Acks),
		AnySequence: to.AnySequence,
		RepairTime:  to.RepairTime,
		TrustTime:   to.TrustTime,
		Mirrored:    to.Mirrored,
		ID:          to.Request,
		Partition:   to.Partition.ID,
		LeaderEpoch: to.LeaderEpoch,
		Slab:        slab,
		Start:       core.BatchRoomBytes,
		Bytes:       uint32(size),
		Wait:        to.Wait,
	}
	if len(b) < size {
		in.begunTick = r.ticks
		r.partial[shard].add(in)
	}
	return in.More(b[:min(len(b), size)])
}

// More consumes the next piece of the batch. b must not extend past the batch's end.
func (in *Ingest) More(b []byte) *proto.Error {
	if in.slab == nil { // another batch needed the memory
		return ErrOverloaded
	}
	batch := in.slab.Bytes[core.BatchRoomBytes : core.BatchRoomBytes+in.size]
	for len(b) > 0 {
		chunk := b[:min(len(b), ingestChunkBytes)]
		b = b[len(chunk):]
		copy(batch[in.received:], chunk) // a no-op if read into Conn.ReadBuffer
		if e := in.checkChunk(batch, len(chunk)); e != nil {
			in.Drop()
			return e
		}
	}
	if in.received == in.size {
		return in.end(batch)
	}
	in.conn.readBuffer = nil
	if in.size-in.received >= directBytesMin {
		in.conn.readBuffer = batch[in.received:min(in.size, in.received+ingestChunkBytes)]
	}
	return nil
}

// checkChunk validates and checksums n more bytes in the slab.
func (in *Ingest) checkChunk(batch []byte, n int) *proto.Error {
	before := in.received
	in.received += n
	if before < proto.BatchHeaderBytes && in.received >= proto.BatchHeaderBytes {
		if e := in.checkHeader(batch, in.request.RepairTime); e != nil {
			return e
		}
	}
	if from := max(before, proto.BatchHeaderBytes); in.received > from {
		in.recordsCRC = proto.CRCUpdate(in.recordsCRC, batch[from:in.received])
	}
	return nil
}

// end verifies a whole batch and hands it to its shard.
func (in *Ingest) end(b proto.Batch) *proto.Error {
	var err error
	if len(b) <= recheckBytesMax {
		err = b.ValidateCRC()
	} else {
		err = b.ValidateCRCParts(in.recordsCRC)
	}
	if in.Corrupt = err != nil; !in.Corrupt {
		err = in.checkRecords(b, in.request.RepairTime) // the shard checks compressed records
	}
	if err != nil {
		in.Drop()
		return proto.AsError(err)
	}
	if target := in.deadLetters.target; target != "" {
		if e := in.conn.allowDeadLetters(target, b); e != nil {
			in.Drop()
			return e
		}
	}
	r := in.conn.reactor
	r.partial[in.shard].remove(in)
	in.request.RecordsCRC = in.recordsCRC
	in.request.Received = r.now
	if in.named != nil {
		in.request.Body = in.transaction
	}
	shard := r.Shard(in.request.Partition) // the partition may have moved while the batch arrived
	if !r.backlogHasSpace(shard) {
		in.Drop()
		return ErrOverloaded
	}
	r.Stats.ingested(b)
	if shard != in.shard || r.Moving(in.request.Partition) {
		r.takeBatch(&in.request, in.shard)
	}
	in.conn.Submit(shard, &in.request)
	// The shard now owns the slab.
	in.slab, in.conn.readBuffer, in.request = nil, nil, mail.Request{}
	return nil
}

// Drop discards the batch in progress, if any.
func (in *Ingest) Drop() {
	if in.slab != nil {
		in.conn.reactor.partial[in.shard].remove(in)
		in.conn.reactor.links[in.shard].Arena.Discard(in.slab)
		in.slab, in.conn.readBuffer, in.request = nil, nil, mail.Request{}
	}
}

// pack handles a complete batch that may share a slab with other batches. The batch is verified in
// place and copied only if it is valid.
func (in *Ingest) pack(to *Destination, b proto.Batch, left int) *proto.Error {
	if e := in.checkHeader(b, to.RepairTime); e != nil {
		return e
	}
	if err := b.ValidateCRC(); err != nil {
		in.Corrupt = true
		return proto.AsError(err)
	}
	if err := in.checkRecords(b, to.RepairTime); err != nil {
		return proto.AsError(err)
	}
	c, r := in.conn, in.conn.reactor
	if target := in.deadLetters.target; target != "" {
		if e := c.allowDeadLetters(target, b); e != nil {
			return e
		}
	}
	shard := r.Shard(to.Partition.ID)
	if !r.backlogHasSpace(shard) {
		return ErrOverloaded
	}
	slab, start := r.packs.allocate(r.links[shard].Arena, shard, len(b), left)
	if slab == nil {
		if slab = r.scavenge(shard, len(b), in.conn.Principal); slab == nil {
			return r.noSlab(shard, len(b))
		}
	}
	copy(slab.Bytes[start:], b)
	q := r.nextRequest(shard)
	q.Kind = mail.RequestProduce
	q.Acks = uint8(to.Acks)
	q.AnySequence = to.AnySequence
	q.RepairTime = to.RepairTime
	q.TrustTime = to.TrustTime
	q.Mirrored = to.Mirrored
	q.Conn = c.ref
	q.Principal = c.Principal.hash
	q.ID = to.Request
	q.Partition = to.Partition.ID
	q.LeaderEpoch = to.LeaderEpoch
	q.Slab = slab
	q.Start = uint32(start)
	q.Bytes = uint32(len(b))
	q.Wait = to.Wait
	q.Received = r.now
	if in.named != nil {
		q.Body = in.transaction
	}
	r.commitRequest(shard, q)
	c.usedShards |= 1 << shard
	r.Stats.ingested(b)
	return nil
}

// checkRecords validates uncompressed records. If repairTime is set, it also corrects the max
// timestamp in the batch header.
func (in *Ingest) checkRecords(b proto.Batch, repairTime bool) error {
	if in.mirrored {
		return b.ValidateMirroredRecords()
	}
	if repairTime {
		return b.RepairRecords()
	}
	return b.ValidateRecords()
}

// checkHeader checks a batch's header. The rest of the batch need not have arrived.
func (in *Ingest) checkHeader(batch []byte, repairTime bool) *proto.Error {
	if in.named != nil || core.ProducerID(proto.Batch(batch).ProducerID()).Transactional() {
		if e := in.checkTransaction(batch); e != nil {
			return e
		}
	}
	var err error
	if header := batch[:proto.BatchHeaderBytes]; repairTime {
		err = proto.ValidateRepairableHeader(header, len(batch))
	} else if in.mirrored {
		err = proto.ValidateMirroredHeader(header, len(batch))
	} else {
		err = proto.ValidateHeader(header, len(batch))
	}
	if err != nil {
		return proto.AsError(err)
	}
	count, limit := int(proto.Batch(batch).Count()), in.conn.reactor.settings.BatchRecordsMax
	if count <= limit {
		return nil
	}
	return LimitError(proto.CodeBatchTooLarge, limit,
		"the batch has %d messages, but the broker allows at most %d (producer.max-batch-size); send smaller batches",
		count, limit)
}

// checkSize checks the size of a batch for a topic.
func (in *Ingest) checkSize(topic *core.Topic, size int) *proto.Error {
	if size < proto.BatchHeaderBytes {
		return proto.CodeCorruptBatch.Errorf("%d bytes is too short for a record batch, whose header alone is %d bytes",
			size, proto.BatchHeaderBytes)
	}
	limit := int(topic.Config.MessageBytesMax)
	if in.mirrored { // the source may have stored the batch before its limit was lowered
		limit = core.BatchBytesMax
	}
	room, removed := 0, 0
	if in.named != nil { // it may be a replayed job, which the shard checks
		room = proto.ReplayRoomBytes
	}
	if name, scheduled := proto.ScheduledFor(topic.Name); scheduled && size > limit {
		if target := in.conn.reactor.View().TopicByName(name); target != nil { // the scheduler checks each message
			limit, room = max(limit, int(target.Config.MessageBytesMax)), proto.ScheduleRoomBytes
			removed = room // the scheduling headers don't count toward the node's limit either
		}
	}
	if node := cmp.Or(in.conn.reactor.settings.BatchBytesMax, core.BatchBytesMax); size-removed > node &&
		node < limit+room {
		return LimitError(proto.CodeBatchTooLarge, node,
			"the batch is %d bytes, but this node has memory for at most %d; send smaller batches, or raise producer.max-batch-bytes",
			size, node)
	}
	if size <= limit+room {
		return nil
	}
	return LimitError(proto.CodeBatchTooLarge, limit,
		"the batch is %d bytes, but the topic allows at most %d (max.message.bytes); send smaller batches",
		size, limit)
}

// RequireSequence withdraws AnySequence from the batch that is arriving.
func (in *Ingest) RequireSequence() { in.request.AnySequence = false }
