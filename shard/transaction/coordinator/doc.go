// Package coordinator decides transactions. Package transaction describes the protocol as a whole.
//
// Each partition of core.TransactionsTopic has a Coordinator as its port.Part. It gives out producer
// IDs and epochs, registers the intents that partitions report, logs each transaction's outcome, and
// sends the markers.
//
// Three rules keep it correct across failures:
//
//   - Every change is a log entry (entry.go), and the entries of one turn share a frame.
//   - A response waits until all entries logged up to its request are committed, and until this node
//     is confirmed as the leader. This also applies to errors and to retried requests.
//   - Markers are sent only after their decision is committed. Nothing waits for the entry that
//     records their completion, because a new coordinator can safely send them again.
package coordinator
