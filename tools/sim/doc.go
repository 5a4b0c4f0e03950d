// Sim is the deterministic simulator behind make sim. It runs whole brokers in one goroutine, from
// a seed, with the real shards, storage engine, rings, slabs and connection logic. The in-memory
// disk loses unsynced writes, the network delays, cuts and resets connections, and the clock jumps
// from event to event. Clients are state machines that produce, fetch, subscribe and change topics
// while faults are injected. A ledger outside the broker records what the broker has guaranteed.
//
//	plan ──> world ──> nodes   disk/mem, reactor.Stepwise, netio.Reactor
//	           │  └──> net     bytes in pieces, delays, resets
//	           │  └──> clients producers, consumers, admin
//	         events, clock, trace          ledger: what was acknowledged and shown
//
// The same seed always produces the same trace. A failed run prints the failure, the last events,
// and how to reproduce it.
//
// With -load, a run has no faults, 16 shards and 16 reactors per node, and disks of finite speed. It
// prints how many turns, fsyncs and writes each message costs.
package main
