package format

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

// ErrBatch reports a data frame whose payload is not whole record batches.
var ErrBatch = errors.New("log entry: the payload has an incomplete or invalid record batch")

// RecordBytesMax limits the decompressed size of a batch that a timestamp lookup or compaction
// decodes. Larger batches are not decoded.
const RecordBytesMax = 64 << 20

// ErrNoMemory reports a batch that could not be decompressed within a budget.
var ErrNoMemory = errors.New("there is not enough memory to decompress a batch: raise memory.limit if this persists")

// WithinBudget calls decode with a growing limit for a batch's decompressed size, for as long as the batch
// is too large and the budget has room. If the limit is above keptBytesMax, release is called before the
// memory returns to the budget.
func WithinBudget(budget *memory.Shared, b proto.Batch, decode func(bytesMax int) error, release func()) error {
	const keptBytesMax = 1 << 20
	if budget == nil || b.Codec() == proto.CodecNone {
		return decode(RecordBytesMax)
	}
	var err error
	budget.Grow(func(bytesMax int) bool {
		if err = decode(bytesMax); bytesMax > keptBytesMax {
			release()
		}
		if errors.Is(err, proto.CodeBatchTooLarge) && bytesMax < RecordBytesMax {
			err = ErrNoMemory
		}
		return err == ErrNoMemory
	})
	return err
}

// EachBatch calls each with a view of every batch in a data frame's payload. The payload is empty
// if compaction removed all of the frame's batches.
func EachBatch(payload []byte, each func(position int, batch proto.Batch) error) error {
	for rest := payload; len(rest) > 0; {
		batch, behind, err := proto.NextBatch(rest)
		if err != nil {
			return fmt.Errorf("%w: at byte %d: %w", ErrBatch, len(payload)-len(rest), err)
		}
		if err := each(len(payload)-len(rest), batch); err != nil {
			return err
		}
		rest = behind
	}
	return nil
}

// PayloadMaxTimestamp returns the greatest timestamp of a data frame's records, or TimestampNone if
// it has none. A batch keeps its max timestamp when compaction removes records, so the result is an
// upper bound.
func PayloadMaxTimestamp(payload []byte) int64 {
	most := TimestampNone
	for len(payload) > 0 {
		batch, rest, err := proto.NextBatch(payload)
		if err != nil {
			break
		}
		if batch.Count() > 0 {
			most = max(most, batch.MaxTimestamp())
		}
		payload = rest
	}
	return most
}

// BatchCount reads how many records a stored batch holds.
func BatchCount(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b[57:]))) }

// BatchLength reads the whole length of a stored batch.
func BatchLength(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b[8:]))) + 12 }
