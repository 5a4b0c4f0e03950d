package pulsemq

import "github.com/pulsemq/pulsemq/proto"

// Compression is the codec that a producer uses for its batches. Consumers decompress all codecs
// automatically.
type Compression = proto.Codec

// These are the supported codecs.
const (
	CompressionNone   = proto.CodecNone
	CompressionGzip   = proto.CodecGzip
	CompressionSnappy = proto.CodecSnappy
	CompressionLZ4    = proto.CodecLZ4
	CompressionZstd   = proto.CodecZstd
)

// ParseCompression returns the codec with the given name: none, gzip, snappy, lz4 or zstd.
func ParseCompression(name string) (Compression, error) { return proto.ParseCodec(name) }
