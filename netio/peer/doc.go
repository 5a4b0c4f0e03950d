// Package peer runs the connections between nodes over sockets. cluster/link defines the protocol,
// and this package dials, accepts, reads and writes. A link is an outgoing connection that is
// redialed when it fails. Shards, the threads that own the partitions, exchange messages with the
// routers through ring buffers. Each thread is one event loop of gnet (ADR 8).
//
//	           the control thread
//	          ┌───────────────────────────────────────────────┐
//	node <──> │ conn <──> link.Session <──> Router            │ <── messages ──> shards
//	          └───────────────────────────────────────────────┘
//	           a link thread, one per four shards
//	          ┌───────────────────────────────────────────────┐
//	node <──> │ conn <──> link.Session <──> ReplicationRouter │ <── packets ──> shards
//	          └───────────────────────────────────────────────┘
//
//	listener.go     gives each accepted connection to the thread that runs its link
//	members.go      maintains the control links: first to seeds, then to the nodes in the metadata
//	control.go      one link per node for pings and all shards' messages, including Raft's
//	beats.go        runs the failure detector on the control links
//	replication.go  one link per shard and node for batches, acks and replica messages
//
// Small frames pass through gnet's read buffer. The rest of a large frame is read from the socket
// straight into a buffer that the session's owner provides.
package peer
