// Package peer runs the connections between nodes on sockets. What is said on them is
// cluster/link's; this package dials, accepts, reads and writes.
//
//	            one event loop of gnet, one thread
//	          ┌──────────────────────────────────────┐
//	node <──> │ conn <──> link.Session <──> Router   │ <── rings ──> shards
//	          └──────────────────────────────────────┘
//
//	members.go      which links there are: to seeds, then to the nodes of the metadata
//	control.go      one link to each node for pings and the messages of all shards, Raft's among them
//	replication.go  one link from each shard to each node for batches, acks and what replicas say
//
// Small frames come through gnet's read buffer, the rest of a large one is read from the socket
// straight into the memory that the owner has given for it.
package peer
