// Package object defines every byte that a partition stores in the bucket, and the keys. It keeps
// no state and does no I/O. Its parsers validate their input, which comes from outside the broker.
//
//	<cluster ID>/metadata/<metadata epoch>-<token>
//	<cluster ID>/partitions/<partition ID>/data/<next offset>-<leader epoch>-<nonce>
//	<cluster ID>/partitions/<partition ID>/point/<leader epoch>-<index>-<nonce>
//	<cluster ID>/metadata/restored-<nonce>
//	<cluster ID>/metadata/hold-<holder's ID>
//	<holder's ID>/hold/state/started and finished
//	<holder's ID>/hold/<partition ID>/<first offset>-<next offset>-<nonce>
//
// Numbers have 20 decimal digits, so that keys sort by them. Nonces and tokens have 16 hex digits.
//
// An object is a 4 KiB header followed by blocks. A block holds whole data frames without padding,
// and is the unit that readers download and cache. Offsets that no frame of an object covers were
// corrupt when it was uploaded.
//
// The manifest lists a partition's objects, and is stored in the partition's log. To keep it small,
// a run of entries of one level is uploaded as a page, and replaced by one entry of the next level.
//
//	object   [identity|base offset 8|first append time 8|blocks 2][block 28]...[zeros]
//	         [topic ID 16][crc][frames]...
//	page     [identity|entries 2][entry]...[crc]
//	manifest [version 1|flags 1|verified 8|missing 8|awaited 16|gaps]
//	         [index 8|next offset 8|origins 2][origin]...
//	         [entries 2][entry]...
//
//	identity [magic 4|version 1|partition ID 8|name]
//	name     [next offset 8|leader epoch 4|nonce 8]
//	block    [next offset 8|end position 4|max timestamp 8|last append time 8]
//	entry    [level 1|cluster|name|base offset 8|size 4|record bytes 8|max timestamp 8|
//	          first append time 8|last append time 8|stored next offset 8]
//	awaited  [index 8|time 8]
//	gaps     [count 1][first offset 8|next offset 8]...
//	origin   [cluster|next offset 8]
//	cluster  [length 1|ID]; in an entry, length 0 repeats the previous entry's ID
//
// A manifest's flags are 1 if it offloads and 2 if it is fenced. The flags 4, 8, 16 and 32 say that it
// has the optional fields "verified", "missing", "awaited" and "gaps". An entry has a stored next offset
// only if it has been cut, which adds 128 to its level.
//
// All integers are big-endian. The manifest has no checksum, because a frame or a state file always
// contains it.
package object
