// Package segment is the storage engine of a shard: partition logs made of segments with sparse
// indexes, the shard's journal with group commit, recovery to the durable point, retention and
// compaction. What the bytes on disk look like is in format, the tools that read a data folder
// offline are in inspect.
//
// A Store is put together of parts, each in a file of its own: the journal, writers, tails
// (memory), retention, compactor, scrubber and others. open_store.go says which part uses which.
//
// A data folder:
//
//	data/
//	  meta/                                    identity, layout, list of journal files; a copy of each
//	  layout-L/shard-NN/journal-NNNN.jnl       fixed size, pre-zeroed, recycled
//	  topics/<topic id>/<partition>/<20-digit base offset>-<10-digit segment number>.log .index .state
//	  copies/<partition id>/                   a copy of another replica, until it takes the place of the log
//	  held/partition-<id>-<number>.frames      what the journal held of a partition that could not be opened
package segment
