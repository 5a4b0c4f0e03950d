package producer

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// CheckAttributes validates a batch whose records have message attributes, and converts it to the
// form in which it is stored.
func CheckAttributes(it *proto.RecordIterator, batch proto.Batch) *proto.Error {
	it.Reset(batch, core.DecompressedBytesMax)
	for n := 0; it.Next(); n++ {
		a, err := proto.AttributesOf(it.Record().Headers)
		if err != nil {
			return proto.CodeInvalidRequest.Errorf("record %d of the batch: %s", n,
				proto.AsError(err).Text)
		}
		if a.Scheduled() {
			return proto.CodeInvalidRequest.Errorf(
				"record %d of the batch has a delivery time, so it must be sent to the topic's schedule topic (see DESCRIBE_SCHEDULED in the protocol reference)",
				n)
		}
	}
	if err := it.Err(); err != nil {
		return proto.AsError(err)
	}
	batch.MarkStored()
	return nil
}
