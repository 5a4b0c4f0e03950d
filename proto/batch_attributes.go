package proto

import "encoding/binary"

// A batch header marks whether its records have attributes, so other batches need not be opened.
// Producers set an attribute bit, which brokers without attribute support reject. Older consumers
// also reject that bit, and they receive batches as stored. The broker therefore moves the mark
// into the producer ID, which consumers ignore:
//
//	stored id: 0x3f | the id + 1, in 56 bits
//
// The IDs of the broker's own producers, from 2^62 up, have no spare bit. They do not use epochs,
// so the highest epoch serves as their mark.
const (
	attributeHasAttributes = 0x4000

	storedMark      = 0x3f
	storedMarkEpoch = 0x7fff

	// AttributesProducerIDMax is the highest client producer ID that can send attributes.
	AttributesProducerIDMax = 1<<56 - 2
)

// HasAttributes reports whether the batch's attribute headers are in effect. Such a batch is never
// compressed. Only the header is read.
func (b Batch) HasAttributes() bool {
	return (b.attributes()&attributeHasAttributes != 0 || b.marked()) && b.Codec() == CodecNone
}

func (b Batch) marked() bool {
	top := int8(b[batchProducerIDAt])
	return top == storedMark || top > storedMark && b.ProducerEpoch() == storedMarkEpoch
}

// MarkStored converts a producer's batch with attributes to its stored form and updates the
// checksum. It leaves other batches unchanged.
func (b Batch) MarkStored() {
	if b.attributes()&attributeHasAttributes == 0 {
		return
	}
	records := b.RecordsCRC()
	binary.BigEndian.PutUint16(b[batchAttributesAt:], b.attributes()&^attributeHasAttributes)
	b.putProducer(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), true)
	b.setCRC(records)
}

func (b Batch) putProducer(id int64, epoch int16, baseSequence int32, marked bool) {
	if marked && id>>56 > storedMark {
		epoch = storedMarkEpoch
	} else if marked {
		// Consumers reject a negative epoch or sequence if there is a producer ID.
		id, epoch, baseSequence = storedMark<<56+id+1, max(epoch, 0), max(baseSequence, 0)
	}
	binary.BigEndian.PutUint64(b[batchProducerIDAt:], uint64(id))
	binary.BigEndian.PutUint16(b[batchProducerEpochAt:], uint16(epoch))
	binary.BigEndian.PutUint32(b[batchBaseSequenceAt:], uint32(baseSequence))
}

// UseAttributes marks the batch as having attributes until the next Reset. This disables
// compression.
func (b *BatchBuilder) UseAttributes() { b.codec, b.flags = CodecNone, attributeHasAttributes }
