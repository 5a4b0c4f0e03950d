// Package proto implements PulseMQ's wire protocol as pure functions over bytes: frames, commands,
// record batches and error codes. It does no I/O and imports no broker packages, so clients can use
// it without the broker's dependencies.
//
// # Files
//
// schema/*.yaml defines every command, structure and error. tools/gen generates the *_gen.go files
// and docs/protocol from it, and go run ./tools/gen -check fails if they are stale. The other files
// are handwritten.
//
//	frame.go           the header around every payload
//	reader.go          bounds-checked reading of payloads; append.go writes them
//	command.go         command numbers; error.go has the error codes
//	*_gen.go           one structure per message, with Size, AppendTo and Decode
//	batch.go           a record batch as a view over its bytes; batch_validate.go validates it
//	batch_builder.go   batch encoding; record.go decodes batches
//	codec*.go          the compression codecs
//	crc.go             CRC32C, including combining checksums
//	partitioner.go     the mapping from keys to partitions
//	limits.go          broker limits that clients check before sending
//
// # Frame
//
//	 0        4         5         6             14
//	+--------+---------+---------+-------------+---------~
//	| length | version | command | request id  | payload
//	+--------+---------+---------+-------------+---------~
//	   u32       u8        u8         u64
//
// length counts the bytes after it. Bit 7 of command marks a response. A payload is
//
//	fixed fields | tagged fields: count, count x (tag, size, value) | bulk bytes to the end of the frame
//
// Nested structures have the same layout without the bulk bytes. Decoding copies strings but not
// byte fields, never allocates more than the payload could fill, and rejects non-canonical
// encodings. Messages are decoded into caller-owned values, whose slices are reused.
//
// # Record batch
//
// The layout is Kafka's RecordBatch v2:
//
//	 0             8        12             16      17    21           23
//	+-------------+--------+--------------+-------+-----+------------+-------------------+
//	| base offset | length | leader epoch | magic | crc | attributes | last offset delta |
//	+-------------+--------+--------------+-------+-----+------------+-------------------+
//	      i64        i32         i32          i8    u32      i16              i32
//
//	 27               35              43            51               53              57      61
//	+----------------+---------------+-------------+----------------+---------------+-------+---------~
//	| base timestamp | max timestamp | producer id | producer epoch | base sequence | count | records
//	+----------------+---------------+-------------+----------------+---------------+-------+---------~
//	       i64              i64            i64            i16              i32         i32
//
// length counts the bytes from the leader epoch on. crc covers everything from the attributes on,
// so the broker can set the base offset and leader epoch freely. Changing other header fields
// (append time, producer, sequence) requires checksumming only 40 bytes: the records' checksum is
// derived from the old crc and combined with that of the new header. Storage derives a frame's
// checksum from those of its batches in the same way.
//
// In a record, all lengths and deltas are zigzag varints, and a length of -1 means null:
//
//	length | attributes i8 | timestamp delta | offset delta | key length | key | value length | value |
//	header count | header count x (key length | key | value length | value)
package proto
