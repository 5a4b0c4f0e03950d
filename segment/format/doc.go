// Package format defines every byte on disk: how it is written, parsed, checked and scanned. It
// keeps no state. Both the storage engine and the offline tools use it.
//
// Everything is stored as frames, each a 64-byte header and a payload. A frame has the same bytes
// in the journal and in the segment.
//
//	0         4  5  6     8          12          16              24
//	+---------+--+--+-----+----------+-----------+---------------+----------------+
//	| magic   |v |k |flags| head crc | pay. crc  | partition id  | index          |
//	+---------+--+--+-----+----------+-----------+---------------+----------------+
//	32        36          40         48          52              56              64
//	+---------+-----------+----------+-----------+---------------+----------------+
//	| term    | generation| base offset (40..48) | offset span   | payload bytes  | append time (56..64)
//	+---------+-----------+----------+-----------+---------------+----------------+
//
// A journal group is a 64-byte header and whole frames, starting on a 4 KiB boundary. A segment
// write is a write mark, whole frames, and zeros up to the next 4 KiB boundary. All integers are
// big-endian.
//
// Write marks are sealed with their file's salt and their own position, so that the scanner can
// find the next write after corrupt data and is not misled by record bytes that look like frames.
// Long writes may contain additional marks.
//
// The journal has write marks too, without a seal. They record the durable point after a log's last
// write. Releases before 0.6 ignore them.
//
// A checkpoint frame in the journal has one 80-byte entry per partition (see CheckpointEntryBytes). When a
// partition moves to another shard, that shard's journal claims it with an ordinary entry. The old journal then
// gets a release, which voids all of its earlier records of the partition. A release has the flag
// CheckpointReleased (0x40), and needs feature level 13.
//
//	release [partition ID 8|zeros 8|flags 1|zeros 63]
//
// Index and state files consist of a file header with the segment's IDs and salt, a body, and one
// checksum over both. See index_file.go and state_file.go for the bodies.
//
//	segment.log   [header 4096][mark|frame|frame|...|zeros to 4 KiB][mark|frame|...]...[zeros: reserved]
//	segment.index [header 4096][entries, end, next offset, last index, max timestamp][entry 36]...[markers][crc]
//	segment.state [header 4096][index, term, generation, position, offsets][epoch table][owner's part][crc]
//	journal.jnl   [header 4096][group header 64|frames|zeros to 4 KiB]...[stale groups or zeros]
//	journal-id    [header 4096][token 8|stopped 1|path of the data directory][crc]
//
// A data frame with transactional batches has the flag FrameTransactional. A transaction marker is a
// frame without offsets. It lists the intents that it ends, and the offset range of each intent that
// is a run of batches. A segment's index stores a copy of the ranges in its abort markers, and the
// last stable offset. If the segment has lost entries, the index also has the offsets whose outcome
// is therefore unknown. An index with none of these omits the markers part.
//
//	marker  [version 1|commit 1|stable 8|gap start 8|intents 4|ranges 4][intent 26]...[range 24]...
//	markers [stable 8|unknown first 8|unknown next 8][range 24]...
//	intent  [producer ID 8|epoch 2|term 4|index 8|position 4]
//	range   [producer ID 8|first offset 8|next offset 8]
//
// A manifest frame takes no offsets either. It lists all of a tiered partition's objects in the
// bucket, and replaces the previous list. Package object draws its payload and the bucket's formats.
//
// The header of a segment written by compaction records the range of indexes that it covers.
// compact.Pass describes how it replaces the older segments.
package format
