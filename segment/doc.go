// Package segment is the storage engine of a shard: partition logs made of segments with sparse
// indexes, the shard's journal with group commit, recovery to the durable point, retention and
// compaction. Package format defines the on-disk format, and package inspect has the tools that
// read a data directory offline.
//
// A Store consists of components, each in its own file: the journal, writers, tails (memory),
// retention, the compactor, the scrubber and others. open_store.go wires them together.
//
// The comments use these terms:
//
//   - A frame is one log entry. It has an index and a term, as in Raft, and holds record batches or
//     a state change.
//   - A chunk is a run of frames in memory that is written to a segment as a unit.
//   - A group is one write to the journal, with the frames of many logs.
//   - Data is sealed once it is fsynced in its segment, even if that is the active segment.
//   - A log starts a new generation whenever it may reuse indexes, such as after a crash or a
//     truncation. Recovery uses generations to tell current frames from discarded ones.
//   - A turn is one iteration of the shard's event loop, with one call to Store.Flush.
//
// A data directory contains:
//
//	data/
//	  meta/                                    identity, layout, journal list; each with a copy
//	  layout-L/shard-NN/journal-NNNN.jnl       fixed size, pre-zeroed, recycled
//	  topics/<topic id>/<partition>/<20-digit base offset>-<10-digit segment number>
//	                                           .log, .index and .state files
//	  copies/<partition id>/                   an incoming copy of another replica
//	  held/partition-<id>-<number>.frames      journal data of a partition that failed to open
package segment
