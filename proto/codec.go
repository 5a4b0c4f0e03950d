package proto

import (
	"fmt"
	"slices"
	"strings"
)

// Codec is the compression of a batch's records. The values match Kafka's.
type Codec uint8

const (
	CodecNone   Codec = 0
	CodecGzip   Codec = 1
	CodecSnappy Codec = 2 // in xerial framing
	CodecLZ4    Codec = 3 // in LZ4 frames
	CodecZstd   Codec = 4
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// Valid reports whether the codec is defined.
func (c Codec) Valid() bool { return int(c) < len(codecNames) }

// String returns the codec's name.
func (c Codec) String() string {
	if c.Valid() {
		return codecNames[c]
	}
	return fmt.Sprintf("codec %d", uint8(c))
}

// ParseCodec returns the codec with the given name.
func ParseCodec(name string) (Codec, error) {
	if i := slices.Index(codecNames[:], name); i >= 0 {
		return Codec(i), nil
	}
	return 0, CodeUnsupportedCompression.Errorf("unknown codec %q: choose one of %s", name,
		strings.Join(codecNames[:], ", "))
}

// Compress appends src, compressed, to dst.
func Compress(dst []byte, c Codec, src []byte) ([]byte, error) {
	switch c {
	case CodecNone:
		return append(dst, src...), nil
	case CodecGzip:
		return gzipCompress(dst, src)
	case CodecSnappy:
		return snappyCompress(dst, src), nil
	case CodecLZ4:
		return lz4Compress(dst, src)
	case CodecZstd:
		return zstdCompress(dst, src)
	}
	return nil, CodeUnsupportedCompression.Errorf("%s is not supported", c)
}

// Decompress appends src, decompressed, to dst. It never produces or allocates more than bytesMax
// bytes, regardless of the sizes that src declares. Larger output fails with BATCH_TOO_LARGE, and
// malformed input fails with CORRUPT_BATCH.
func Decompress(dst []byte, c Codec, src []byte, bytesMax int) ([]byte, error) {
	bytesMax = max(bytesMax, 0)
	switch c {
	case CodecNone:
		if len(src) > bytesMax {
			return nil, decompressTooLarge(c, bytesMax)
		}
		return append(dst, src...), nil
	case CodecGzip:
		return gzipDecompress(dst, src, bytesMax, true)
	case CodecSnappy:
		return snappyDecompress(dst, src, bytesMax)
	case CodecLZ4:
		return lz4Decompress(dst, src, bytesMax, true)
	case CodecZstd:
		return zstdDecompress(dst, src, bytesMax)
	}
	return nil, CodeUnsupportedCompression.Errorf("%s is not supported", c)
}

// DecompressProduced is Decompress for a batch that a producer has sent. It rejects more than one gzip member, because
// librdkafka reads only the first and silently skips the records in the others. It also rejects more than one LZ4
// frame, because Kafka's consumers can't get past such a batch.
func DecompressProduced(dst []byte, c Codec, src []byte, bytesMax int) ([]byte, error) {
	switch c {
	case CodecGzip:
		return gzipDecompress(dst, src, max(bytesMax, 0), false)
	case CodecLZ4:
		return lz4Decompress(dst, src, max(bytesMax, 0), false)
	}
	return Decompress(dst, c, src, bytesMax)
}

// growBounded grows dst to fit n more bytes. It grows in large steps, but never past the maximum
// length end.
func growBounded(dst []byte, n, end int) []byte {
	if len(dst)+n <= cap(dst) {
		return dst
	}
	return slices.Grow(dst, min(max(n, len(dst)), end-len(dst)))
}

func decompressTooLarge(c Codec, bytesMax int) error {
	return &Error{Code: CodeBatchTooLarge, Limit: uint64(max(bytesMax, 0)),
		Text: fmt.Sprintf("the %s records decompress to more than the %d bytes allowed", c,
			bytesMax)}
}

func decompressCorrupt(c Codec, err error) error {
	return batchErrorf(CodeCorruptBatch, BatchHeaderBytes, "the records are not valid %s data: %v", c,
		err)
}
