// Package netio is the broker's network layer. It connects clients to shards, which are the threads
// that own the partitions. A Reactor is a network thread. It exchanges requests and responses with
// each shard through a pair of lock-free ring buffers, called rings. A turn is one pass in which a
// reactor reads those responses.
//
//	             one event loop of gnet, one thread
//	           ┌─────────────────────────────────────────────┐
//	client ──> │ socket ──> Conn ──> Session     Reactor ──> ┼─> shard
//	client <── │ socket <── Conn <── Session <── Reactor <── ┼── shard
//	           └─────────────────────────────────────────────┘
//	             stream     output,  protocol    slots,
//	                        Ingest               backlogs
//
// A Reactor serves sessions of several protocols. Each Listener has a SessionFactory for its
// protocol: netio/native implements the broker's own, and netio/kafka implements Kafka's. A session
// deals with frames, commands and responses. It uses sockets, buffers and rings only through its
// Conn.
//
// Conn, Session and Reactor are state machines, like the shard. Their inputs are bytes, shard
// responses and ticks. Their outputs are writes to a core.Conn and requests in rings. They have no
// goroutine, socket, lock or clock of their own, so the simulator can drive them. All gnet code is
// in network.go, socket.go, loop.go and package wake.
//
// # Between socket and session
//
// A Conn writes to a core.Conn. Conn.Receive accepts bytes from any buffer, preferably
// Conn.ReadBuffer. TLS plugs in here as a stream (see socket.go). A plain socket is its own stream.
//
// # Authentication and authorization
//
// Authentication, permissions and quotas are implemented below the sessions, so all protocols share
// them. admission.go checks connections against the policy, login.go runs authentication off the
// reactor's thread, permissions.go checks permissions, and quota.go throttles. local.go serves the
// Unix socket in the data directory.
//
// # Incoming batches
//
// Once a session knows a batch's destination, it streams the batch to Ingest. The batch is copied
// once into a slab, a block of the shard's memory outside the Go heap. It is checksummed along the
// way, in cache-sized chunks. The rest of a large batch is read from the socket straight into the
// slab. A rejected batch (too large, corrupt, or no slab available) is dropped, and the session
// skips to the data after it.
//
// # Outgoing responses
//
// Responses arrive in a ring, many per wake-up. Each connection is written once per turn: first the
// responses without records, then one chunk of those with records. The next chunk follows when the
// socket has accepted the previous one. Batches go back to their shard after the write.
//
// # Limits, and what happens when they are reached
//
//	batches in flight to a shard   arena             OVERLOADED
//	requests for a shard           ring and backlog  OVERLOADED
//	output of a connection         send buffer       the session stops fetching, then Conn.Slow
//	connections, total and per IP  count             rejected, with an error if the protocol allows
//
// Each protocol has further limits of its own.
package netio
