// Package coordinator decides transactions. Package transaction describes the protocol as a whole.
//
// A Coordinator is the part of a partition of core.TransactionsTopic. It gives out producer IDs and
// epochs, registers the intents that partitions report, logs each transaction's outcome, and sends
// the markers.
//
// Three rules keep it correct across failures:
//
//   - Every change is a log entry (entry.go), and the entries of one turn share a frame.
//   - A response waits until the log is committed up to the moment of its request, and until this
//     node is confirmed as the leader. That includes errors and retries.
//   - Markers are sent only after their decision is committed. Nothing waits for the entry that
//     records their completion, because a new coordinator can safely send them again.
package coordinator
