// Package transfer is what workers do when a replica is filled by a copy of another one: they read
// pieces from the segments of the source, and write them to a folder beside the receiver's log.
//
// A copy is a sequence of pieces with committed entries, as compaction has left them. The last one
// has the derived state behind its entries. The source keeps nothing between two pieces.
package transfer
