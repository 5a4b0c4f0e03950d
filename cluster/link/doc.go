// Package link implements the protocol between nodes, without sockets, goroutines or clocks.
//
//	Peers      the connections of one thread; tracks which nodes are alive (Liveness)
//	Detector   finds silent nodes long before their connections time out
//	Link       from one shard to one node: dialing and reconnect backoff
//	Session    one connection: HELLO, credit, acks, pings
//	frames     hello.go, rejection.go, ping.go, beat.go, probe.go, time.go, batch.go, ack.go, message.go
//
// Each shard dials its own connection to every other node. The node has one more (Control) for
// pings and messages that must not wait for batches. Both sides may send. A session delivers
// batches and messages in order, each once. Data in flight on a lost connection may or may not have
// arrived. The link keeps none of it and its owner resends as needed, so receivers must tolerate
// duplicates.
//
// # Frame
//
//	0        4      5      6        8          12
//	+--------+------+------+--------+----------+------~-----+------~
//	| length | kind | zero | size   | checksum | head       | body
//	+--------+------+------+--------+----------+------~-----+------~
//	   u32      u8     u8     u16       u32
//
// All integers are big-endian. The length field is the number of bytes that follow it. The size
// field is the number of bytes in the head. The checksum is the CRC32C of the first 8 bytes and the
// head. Only BATCH and MESSAGE have a body. The storage frames in a BATCH have their own checksums.
// The head of a MESSAGE contains the checksum of its body.
//
//	1 HELLO    magic "PMQN" | cluster 16 | node u32 | directory ID 16 | start u64
//	           | oldest level u16 | newest level u16 | shards u16 | link u16 | credit u32
//	           | metadata epoch u64, left out when 0 and last | optional fields, see hello.go
//	2 REFUSE   reason u8 | text
//	3 PING     metadata epoch u64 | free disk u64 | load u16 | nodes heard, u32 each
//	4 BATCH    sequence u64 | to shard u16 | entries, 40 bytes each: partition u64, epoch u32,
//	           previous term u32, previous index u64, commit u64, bytes u32, flags u32
//	           | body: the entries' frames
//	5 ACK      bytes released u64 | sequences, u64 each
//	6 MESSAGE  from shard u16 | to shard u16 | kind u16 | checksum of the body u32 | body
//	7 RELEASE  to shard u16 | bytes released u64
//	8 TIME     wall clock i64 | agreed time i64
//	9 BEAT     failure timeout in ms u32 | sent at i64 | echo i64 | silent nodes, u32 each
//	10 PROBE   9 KiB of zeros, which the accepting node sends back
//
// The connecting node sends HELLO first, and the other node responds with its own HELLO. Either
// node can end the connection with REFUSE. HELLO establishes the node IDs, start numbers and
// feature levels, so later frames don't repeat them. Only HELLO may gain fields. Any other change
// needs a new frame kind and a new feature level.
//
// # Flow control
//
// HELLO grants credit. Each batch or message uses credit equal to its full size. When the receiving
// shard is done with it, an ACK or RELEASE returns the credit as a running total. On the dialing
// side, one shard sends. The shards that respond from the other side get equal parts of the credit,
// so each can count its own. Without credit, nothing is sent or buffered. A frame larger than the
// credit is sent alone. At most one ping waits for the socket, and acks are bounded by the number
// of batches allowed.
//
// # Liveness
//
// The control link of the node with the lower ID is the pair's heartbeat connection. Both nodes
// ping on it every 200 ms, and close it after 1.5 s of silence. A node considers another alive when
// they hear each other on that connection. All other connections are pinged every second. They are
// closed after 3 s of silence (15 s with a release before 0.9), or when the heartbeat connection times out.
//
// Failovers don't wait for that. Nodes also send beats on both of their control connections, and a
// Detector finds a node silent after cluster.failure-timeout. That closes no connection.
//
// A shard's connection begins with a PROBE, so it hangs at once if its path drops large packets.
package link
