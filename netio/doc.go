// Package netio is the broker's edge: connections on one side, rings to the shards on the other.
//
//	             one event loop of gnet, one thread
//	           ┌─────────────────────────────────────────────┐
//	client ──> │ socket ──> Conn ──> Session     Reactor ──> ┼─> shard
//	client <── │ socket <── Conn <── Session <── Reactor <── ┼── shard
//	           └─────────────────────────────────────────────┘
//	             stream     output,  protocol    slots,
//	                        Ingest               backlogs
//
// A Reactor serves sessions of several kinds side by side. Each Listener names the Kind that its
// connections get: those of the broker's own protocol are in netio/native. A session knows frames,
// commands and answers, and nothing of sockets, buffers or rings; these it uses through its Conn.
//
// Conn, Session and Reactor are values that react, like the shard's machine: bytes, answers and
// ticks go in, writes to a core.Conn and requests in rings come out. They have no goroutine,
// socket, lock or clock of their own, so that the simulator drives them too. Everything about gnet
// is in network.go, socket.go, loop.go and package wake.
//
// # Between socket and session
//
// A Conn writes to a core.Conn, and Conn.Receive takes bytes from anywhere, best those that were
// put into Conn.Room. What encrypts stands there, as a stream of socket.go; a plain socket is a
// stream itself.
//
// # Who a connection is
//
// Logins, rights and quotas lie below the sessions, so that all protocols share them: admission.go
// holds each connection against the policy, login.go runs the steps of a login beside the reactor,
// rights.go answers the sessions, quota.go delays. local.go is the socket in the data folder.
//
// # A batch on its way in
//
// A session that has found where a batch goes passes it to Ingest while it arrives. It is copied
// once, in pieces as small as the cache likes, and checksummed on the way; the rest of a large one
// is read from the socket straight into the slab. What is refused (too large, no slab, damaged) is
// not kept, and the session finds what follows it.
//
// # An answer on its way out
//
// Answers come back in a ring, many per wake-up, and each connection is written
// to once per turn: answers without records first, then one chunk of those with
// records. The next chunk follows when the socket has taken the last. Batches
// return to their shard after the write.
//
// # What is bounded, and what happens at the bound
//
//	batches between reactor and shard     arena       OVERLOADED
//	requests for a shard                  ring and backlog  OVERLOADED
//	output of a connection                send buffer       its session asks for no more, then Conn.Slow
//	connections, also per address         count       refused, with a word where the protocol has one
//
// Each kind of sessions has bounds of its own beside these.
package netio
