package netio

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A stored batch is transactional if its producer ID is in the range that coordinators allocate.
// Kafka clients also set a bit in the batch's attributes. Ingest requires that bit on exactly those
// batches, and clears it, because consumers from before transactions reject it.

// The attributes are the first field that the checksum covers, and come right after it.
const (
	batchAttributesAt = proto.BatchHeaderBytes - proto.BatchCoveredHeaderBytes
	batchCRCAt        = batchAttributesAt - 4
	transactionalBit  = 0x10
)

// checkTransaction checks that a batch's header agrees with the transaction that its request names,
// and sets in.transaction for the shard. The batch's records need not have arrived.
func (in *Ingest) checkTransaction(b proto.Batch) *proto.Error {
	named := in.named
	producer := core.Producer{ID: core.ProducerID(b.ProducerID()), Epoch: b.ProducerEpoch()}
	switch {
	case named == nil:
		return proto.CodeInvalidRequest.Errorf(
			"producer ID %d belongs to a transactional producer, but the request names no transaction", producer.ID)
	case !producer.ID.Transactional():
		return proto.CodeUnknownTransaction.Errorf(
			"the request names a transaction, but the batch's producer ID %d was not issued for one", producer.ID)
	case named.Producer == producer:
		in.transaction = named
		return nil
	case named.Producer != core.Producer{}:
		return proto.CodeInvalidRequest.Errorf(
			"the batch has producer ID %d and epoch %d, but the request's transaction has %d and %d",
			producer.ID, producer.Epoch, named.Producer.ID, named.Producer.Epoch)
	case !clearTransactionalBit(b):
		return proto.CodeCorruptBatch.Errorf("the request has a transactional ID, but the batch is not marked as transactional")
	}
	if t := (mail.Transaction{ID: named.ID, Producer: producer}); in.transaction == nil || *in.transaction != t {
		in.transaction = new(t) // shards may still be reading the old one
	}
	return nil
}

// clearTransactionalBit clears Kafka's transactional bit, and reports whether it was set. It adjusts
// the checksum without reading the records, so a wrong checksum stays wrong.
func clearTransactionalBit(b proto.Batch) bool {
	if b[batchAttributesAt+1]&transactionalBit == 0 {
		return false
	}
	records := b.RecordsCRC()
	b[batchAttributesAt+1] &^= transactionalBit
	header := proto.CRC(b[batchAttributesAt:proto.BatchHeaderBytes])
	binary.BigEndian.PutUint32(b[batchCRCAt:], proto.CRCCombine(header, records, len(b)-proto.BatchHeaderBytes))
	return true
}
