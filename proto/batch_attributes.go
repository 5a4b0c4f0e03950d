package proto

import "encoding/binary"

// The header of a batch says whether its records have attributes, so that nobody opens the others.
// It does so in two ways. A producer sets a bit, which brokers that would ignore the attributes
// refuse. Older consumers refuse that bit too, and get batches as they are stored: so a broker
// moves it into the producer's id, which means nothing to a consumer.
//
//	stored id: 0x3f | the id + 1, in 56 bits
//
// The ids of a broker's own producers, from 2^62 on, have no bit to spare. They have no epochs
// either, so the highest epoch is their mark.
const (
	attributeHasAttributes = 0x4000

	storedMark      = 0x3f
	storedMarkEpoch = 0x7fff

	// AttributesProducerIDMax is the highest id of a client whose batches have attributes.
	AttributesProducerIDMax = 1<<56 - 2
)

// HasAttributes says whether the attributes of the batch's records count. Such a batch is not
// compressed. It needs no more than the header.
func (b Batch) HasAttributes() bool {
	return (b.attributes()&attributeHasAttributes != 0 || b.marked()) && b.Codec() == CodecNone
}

func (b Batch) marked() bool {
	top := int8(b[batchProducerIDAt])
	return top == storedMark || top > storedMark && b.ProducerEpoch() == storedMarkEpoch
}

// MarkStored gives a producer's batch with attributes the form in which it is stored and read, and
// corrects its checksum. Other batches stay as they are.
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
		// Readers want neither of the two negative beside an id.
		id, epoch, baseSequence = storedMark<<56+id+1, max(epoch, 0), max(baseSequence, 0)
	}
	binary.BigEndian.PutUint64(b[batchProducerIDAt:], uint64(id))
	binary.BigEndian.PutUint16(b[batchProducerEpochAt:], uint16(epoch))
	binary.BigEndian.PutUint32(b[batchBaseSequenceAt:], uint32(baseSequence))
}

// UseAttributes makes the attributes of the batch's records count, until Reset. The batch is not
// compressed then.
func (b *BatchBuilder) UseAttributes() { b.codec, b.flags = CodecNone, attributeHasAttributes }
