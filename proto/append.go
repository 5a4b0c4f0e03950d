package proto

import (
	"encoding/binary"
	"math/bits"
)

// The generated append and size methods are built from these.

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// appendBytes appends a length and the bytes; for strings and byte slices alike.
func appendBytes[T string | []byte](b []byte, v T) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}

// beginTags appends a count of zero tagged fields, and returns its position. The count stays one byte long,
// because tools/gen allows only tags below 127.
func beginTags(b []byte) (_ []byte, countAt int) { return append(b, 0), len(b) }

// appendTag counts a tagged field, and appends its header: its tag and the size of its value.
func appendTag(b []byte, countAt int, tag uint64, bodyBytes int) []byte {
	b[countAt]++
	b = binary.AppendUvarint(b, tag)
	return binary.AppendUvarint(b, uint64(bodyBytes))
}

// sizeUvarint is the number of bytes that v takes as a uvarint.
func sizeUvarint(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// sizeBytes is the size of n bytes with their length.
func sizeBytes(n int) int { return sizeUvarint(uint64(n)) + n }

// sizeTag returns the size of a tagged field, including its header.
func sizeTag(tag uint64, bodyBytes int) int {
	return sizeUvarint(tag) + sizeUvarint(uint64(bodyBytes)) + bodyBytes
}
