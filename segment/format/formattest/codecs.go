package formattest

import "github.com/pulsemq/pulsemq/proto"

// EveryCodec lists the compression codecs that a batch may use.
var EveryCodec = []proto.Codec{proto.CodecNone, proto.CodecGzip, proto.CodecSnappy, proto.CodecLZ4,
	proto.CodecZstd}
