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

// recode returns a batch from a file in another codec. A batch that is not compressed stays as it is, because it has
// attributes or can't shrink.
func recode(b proto.Batch, codec proto.Codec) (proto.Batch, error) {
	if b.Codec() == proto.CodecNone {
		return b, nil
	}
	return compress(b, codec)
}

// compress returns a batch without attributes in a codec, or in zstd if it would otherwise be too large for a broker.
func compress(b proto.Batch, codec proto.Codec) (proto.Batch, error) {
	if b.Codec() == codec && len(b) <= core.BatchBytesMax {
		return b, nil
	}
	var builder proto.BatchBuilder
	var records proto.RecordIterator
	builder.Reset(codec)
	for records.Reset(b, recordBytesMax); records.Next(); {
		if err := builder.Append(records.Record()); err != nil {
			return nil, err
		}
	}
	if err := records.Err(); err != nil {
		return nil, err
	}
	built, err := builder.Build()
	if err != nil {
		return nil, err
	}
	if len(built) > core.BatchBytesMax && codec != proto.CodecZstd {
		return compress(b, proto.CodecZstd)
	}
	built.SetBaseOffset(b.BaseOffset())
	return built, nil
}
