package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// checkAttributes validates a batch with attributes, gives it its stored form, and says whether
// its records are to wait.
func (p *appender) checkAttributes(batch proto.Batch) (scheduled bool, refused *proto.Error) {
	it := &p.Shard.Records
	it.Reset(batch, core.DecompressedBytesMax)
	for n := 0; it.Next(); n++ {
		a, err := proto.AttributesOf(it.Record().Headers)
		if err != nil {
			return false, proto.CodeInvalidRequest.Errorf("record %d of the batch: %s", n,
				proto.AsError(err).Text)
		}
		if n > 0 && a.Scheduled() != scheduled {
			return false, proto.CodeInvalidRequest.Errorf(
				"only one of the records 0 and %d is scheduled: send them in separate batches", n)
		}
		scheduled = a.Scheduled()
	}
	if err := it.Err(); err != nil {
		return false, proto.AsError(err)
	}
	batch.MarkStored()
	return scheduled, nil
}
