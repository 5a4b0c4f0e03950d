package backup

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A backup's files are compressed with zstd, which some consumers can't read. A restore therefore uses a codec
// that the partition had, and that its consumers must support.

// noteCodec sets Codec from a sample of the source's batches. A compressed batch takes precedence, so that the
// restored partition doesn't need much more space than the original.
func (p *Partition) noteCodec(batches []byte) {
	for len(batches) > 0 {
		b, rest, err := proto.NextBatch(batches)
		if err != nil {
			return
		}
		if batches = rest; p.Codec == "" || b.Codec() != proto.CodecNone {
			p.Codec = b.Codec().String()
		}
	}
}

// restoredCodec returns the codec for a restore. Without a sample, the batches stay as they are.
func (p *Partition) restoredCodec() proto.Codec {
	if codec, err := proto.ParseCodec(p.Codec); err == nil {
		return codec
	}
	return proto.CodecZstd
}

// restoredBytesMax returns the size limit that a restore needs for the partition's batches.
func (p *Partition) restoredBytesMax() int {
	if p.restoredCodec() == proto.CodecZstd {
		return p.BatchBytesMax
	}
	return max(p.BatchBytesMax, min(p.UncompressedBytesMax, core.BatchBytesMax))
}

// recode returns a batch from the partition's file in the codec for a restore.
func (p *Partition) recode(b proto.Batch) (proto.Batch, error) {
	codec := p.restoredCodec()
	if b.Codec() == proto.CodecNone || b.Codec() == codec { // a batch with attributes is never compressed
		return b, nil
	}
	var builder proto.BatchBuilder
	var records proto.RecordIterator
	builder.Reset(codec)
	for records.Reset(b, core.DecompressedBytesMax); records.Next(); {
		if err := builder.Append(records.Record()); err != nil {
			return nil, err
		}
	}
	if err := records.Err(); err != nil {
		return nil, err
	}
	return builder.Build()
}
