// Package shard is the state machine that owns a node's partitions: produce,
// fetch, push, look-ups, trims, and on one shard the metadata.
//
// A Machine is a value that reacts. Its loop (shard/reactor, or a simulator)
// calls it on one thread:
//
//	Receive   a request from a reactor
//	Message   what another shard asks or answers
//	Complete  an ended disk operation; JobDone an ended job
//	Tick      the time: time-outs, retention, flush intervals
//	Flush     the end of a turn: gathers writes into one journal group, answers
//
// It has no goroutines, channels, locks, wall clock or sockets. The same calls
// in the same order with the same clock give the same answers in the same order:
// no order of a map ever reaches an output.
//
// # A produce
//
// The partition's write side is a chain in which each part knows only what comes behind it.
//
//	Receive ─> receive.go ─> inspect.go ─> delay.go ─> produce.go ─> producer_state.go: sequence
//	           partition     compressed    waits for   checks, log   │
//	                         records       room                      v
//	answer <────────────────────────────────────────────────────── ack.go
//
// Acks of one partition are answered in the order of their offsets, when the
// log says that the topic's durability is reached there. A duplicate takes the
// place in that queue that its original has or had, so it is never answered
// before the original is safe.
//
// # A fetch
//
//	Receive ─> receive.go ─> fetch.go ─> fetch_wait.go: until there is enough
//	                            │  ^
//	                            │  └── the reactor returned the last chunk: the next
//	                            v
//	                         segment.Store.Read ─> answer
//
// A fetch without enough data hangs on its partition and on one timer wheel of
// the shard.
//
// # A push
//
//	Receive ─> receive.go ─> subscription.go ─> delivery.go ─> segment.Store.Read ─> answer
//	                         shares with unread  one push,
//	                         data, in turn       with its memory
//
// Package push is what this has in common with leases. A partition without data is in no queue at
// all.
//
// # The metadata
//
// On the shard that owns it, admin_request.go plans commands, and change.go takes them into the
// metadata's log and has every shard apply them (order.go). Nothing of a partition knows of it.
//
// # In a cluster
//
// The files named member are this node's part in the metadata group and run its controller. Those
// named replica keep a partition's copy and decide whether it serves: begin with replica.go.
//
// # Bounds
//
// Every queue has a bound in limits.go, and beyond it a request is answered
// OVERLOADED with a wait (overload.go). Answers that do not fit a reactor's ring
// are kept and offered again at the next turn; the windows of the connections
// bound how many there can be.
package shard
