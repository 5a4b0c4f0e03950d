package proto

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// newDecompressor returns a reader that starts no goroutines, so it needs no closing.
func newDecompressor(c Codec, src []byte, bufferBytesMax int) (io.Reader, error) {
	switch c {
	case CodecGzip:
		return gzip.NewReader(bytes.NewReader(src))
	case CodecLZ4:
		h, _, err := lz4ParseHeader(src)
		if 2*h.blockBytesMax > bufferBytesMax {
			err = CodeBatchTooLarge
		}
		return lz4.NewReader(bytes.NewReader(src)), err
	case CodecZstd:
		return zstd.NewReader(bytes.NewReader(src), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxMemory(uint64(bufferBytesMax)))
	case CodecSnappy:
		if bytes.HasPrefix(src, snappyMagic) && len(src) >= snappyHeaderBytes {
			return &snappyReader{src: src[snappyHeaderBytes:], blockBytesMax: bufferBytesMax}, nil
		}
	}
	block, err := Decompress(nil, c, src, bufferBytesMax)
	return bytes.NewReader(block), err
}

func newCompressor(c Codec, to *sliceWriter) (io.WriteCloser, error) {
	switch c {
	case CodecGzip:
		return gzip.NewWriter(to), nil
	case CodecLZ4:
		w := lz4Writers.Get().(*lz4Writer).z
		w.Reset(to)
		return w, nil
	case CodecZstd:
		return zstd.NewWriter(to, zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false),
			zstd.WithLowerEncoderMem(true), zstd.WithEncoderConcurrency(1))
	case CodecSnappy:
		to.b = snappyCompress(to.b, nil)
		return snappyWriter{to}, nil
	}
	return nil, CodeUnsupportedCompression.Errorf("%s is not supported", c)
}

// snappyReader decompresses the blocks of the xerial framing one at a time.
type snappyReader struct {
	src, block    []byte
	read          int // of block
	blockBytesMax int
}

func (r *snappyReader) Read(p []byte) (n int, err error) {
	for r.read == len(r.block) {
		if len(r.src) == 0 {
			return 0, io.EOF
		}
		if len(r.src) < 4 || uint64(binary.BigEndian.Uint32(r.src)) > uint64(len(r.src)-4) {
			return 0, errSnappyFraming
		}
		end := 4 + binary.BigEndian.Uint32(r.src)
		r.block, err = snappyBlock(r.block[:0], r.src[4:end], r.blockBytesMax, r.blockBytesMax)
		if r.read = 0; err != nil {
			return 0, err
		}
		r.src = r.src[end:]
	}
	n = copy(p, r.block[r.read:])
	r.read += n
	return n, nil
}

// snappyWriter appends blocks of the xerial framing.
type snappyWriter struct{ to *sliceWriter }

func (w snappyWriter) Write(p []byte) (int, error) {
	w.to.b = appendSnappyBlocks(w.to.b, p)
	return len(p), nil
}

func (snappyWriter) Close() error { return nil }
