package format

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ErrBatch reports a data frame whose payload is not whole record batches.
var ErrBatch = errors.New("data frame: payload does not consist of complete record batches")

// RecordBytesMax bounds what one batch may decompress to where its records are looked at: by a
// look-up by time or a compaction. A batch that would be larger is not opened.
const RecordBytesMax = 64 << 20

// EachBatch calls each for every batch of a data frame's payload, as a view. An
// empty payload holds none: compaction left only the frame's place.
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

// PayloadMaxTimestamp is the greatest timestamp of a data frame's records;
// TimestampNone when it holds none. A batch whose records compaction removed
// keeps its max timestamp, which makes it an upper bound.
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

// BatchSpan reads how many offsets a stored batch spans.
func BatchSpan(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b[23:]))) + 1 }

// BatchCount reads how many records a stored batch holds.
func BatchCount(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b[57:]))) }

// BatchLength reads the whole length of a stored batch.
func BatchLength(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b[8:]))) + 12 }

// BatchBase reads a stored batch's base offset.
func BatchBase(b []byte) core.Offset { return core.Offset(binary.BigEndian.Uint64(b)) }
