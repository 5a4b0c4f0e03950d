// Package payload builds the record batches that a run sends, and recognizes them when they are
// read back.
//
// A batch is built once, as a Template. Sending it again touches only a few hundred bytes,
// regardless of its size, because only its start changes and the checksum of the rest is known:
//
//	+-------------+---------------------------+------------------------------------------+
//	| header (61) | first record up to its    | rest of the records, the same in every   |
//	|             | mark, and the mark        | batch: sent from one place in memory     |
//	+-------------+---------------------------+------------------------------------------+
//	 crc and times   patched for each batch     never touched, its checksum is combined
//	 are patched
//
// A mark holds the run, the producer and a counter, so that a reader can detect missing,
// duplicated and reordered records:
//
//	 0       4         8         16         20      24        32     40
//	+-------+---------+---------+----------+-------+---------+------+
//	| magic | records | run     | producer | index | counter | sent |
//	+-------+---------+---------+----------+-------+---------+------+
//	   u32     u32       u64       u32       u32     u64       i64
//
// The mark with index 0 covers the number of records that it states. The batch's other marks are
// never patched, so they hold only the magic, the run and their own index.
//
// A compressed batch is patched in the same way. Every codec's format is a sequence of frames or
// blocks, and can store bytes uncompressed. The start of the records goes into its own
// uncompressed frame, and the rest is compressed once. See stored.go.
package payload
