package pulsemq

import "github.com/pulsemq/pulsemq/proto"

// ClientDecompressor replaces the function that decompresses batches for the client's consumers.
// Use it to share one memory budget among many consumers. f gets every batch that has records, even
// an uncompressed one, and returns the uncompressed records. It typically wraps [proto.Decompress],
// and may be called from several goroutines at once. [ConsumerRecordBytesMax] does not apply to it.
//
// If f returns [ErrBatchTooLarge] or [ErrOverloaded], a consumer stops the partition, even with
// [ConsumerSkipCorrupt]. A queue consumer releases the batch's jobs after ErrOverloaded. After
// ErrBatchTooLarge, it snoozes them for 10 minutes and calls [QueueOnError] without a message. It nacks
// them after any other error.
func ClientDecompressor(f func(proto.Batch) ([]byte, error)) ClientOption {
	return func(c *clientConfig) { c.decompress = f }
}

type decompressor func(proto.Batch) ([]byte, error)

// pollDecompressedBytes is the amount of output from a custom decompressor after which a poll takes
// no further batch. A poll that kept going could wait for memory that it holds itself.
const pollDecompressedBytes = 1 << 20

// open starts iterating over a batch. It returns the number of bytes that d has produced, which is
// 0 if d is nil.
func (d decompressor) open(it *proto.RecordIterator, b proto.Batch, bytesMax int) (int, error) {
	if d == nil || b.Count() == 0 {
		return 0, it.Reset(b, bytesMax)
	}
	records, err := d(b)
	if err == nil {
		it.ResetDecompressed(b, records)
	}
	return len(records), err
}

// isRejected reports whether err means that d would not decompress a batch that may be intact.
func (d decompressor) isRejected(err error) bool {
	code, _ := proto.CodeOf(err)
	return d != nil && (code == ErrBatchTooLarge || code == ErrOverloaded)
}
