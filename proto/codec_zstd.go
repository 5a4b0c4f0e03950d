package proto

import (
	"errors"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// zstdWindowBytesMax limits a frame's window size. It equals a window log of 27, which every
// compression level stays within and other decoders accept by default. It costs no memory, because
// the output buffer serves as the window.
const zstdWindowBytesMax = 128 << 20

// zstdWindowBytes returns the window size that compressed records declare, or 0 if they don't.
func zstdWindowBytes(records []byte) uint64 {
	var h zstd.Header
	if h.Decode(records) != nil || h.Skippable {
		return 0
	}
	return h.WindowSize
}

// All callers share one encoder and one decoder. Both pool their state and are safe for concurrent
// use.
var (
	zstdEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false),
			zstd.WithLowerEncoderMem(true))
	})
	zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(zstdWindowBytesMax), zstd.WithDecodeAllCapLimit(true))
	})
)

func zstdCompress(dst, src []byte) ([]byte, error) {
	e, err := zstdEncoder()
	if err != nil {
		return nil, err
	}
	return e.EncodeAll(src, dst), nil
}

// zstdBlockBytesMax is the maximum decompressed size of a block.
const zstdBlockBytesMax = 128 << 10

// zstdDecompress limits the decoder to the capacity of dst. Most frames declare their decompressed
// size and get that capacity. If the size is missing or wrong, the capacity doubles up to the limit
// plus one block. The decoder returns the same error for a block that does not fit and for a
// corrupt one, so a failure with a whole block to spare means corruption.
func zstdDecompress(dst, src []byte, bytesMax int) ([]byte, error) {
	d, err := zstdDecoder()
	if err != nil {
		return nil, err
	}
	start := len(dst)
	var h zstd.Header
	if h.Decode(src) == nil && h.HasFCS {
		if h.FrameContentSize > uint64(bytesMax) {
			return nil, decompressTooLarge(CodecZstd, bytesMax)
		}
		n := int(h.FrameContentSize)
		dst = slices.Grow(dst, n)
		if out, err := d.DecodeAll(src, dst[:start:start+n]); err == nil {
			return out, nil
		}
	}
	room := min(max(4*len(src), 4096), bytesMax)
	for {
		dst = slices.Grow(dst, room+zstdBlockBytesMax)
		out, err := d.DecodeAll(src, dst[:start:start+room+zstdBlockBytesMax])
		n := len(out) - start
		switch {
		case err == nil && n <= bytesMax:
			return out, nil
		case err != nil && n <= room && !errors.Is(err, zstd.ErrDecoderSizeExceeded):
			return nil, decompressCorrupt(CodecZstd, err)
		case room == bytesMax:
			return nil, decompressTooLarge(CodecZstd, bytesMax)
		}
		room = min(2*room, bytesMax)
	}
}
