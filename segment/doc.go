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
//	                                           .log, .index and .state files; .keep marks a corrupt one for quarantine
//	  copies/<partition id>/                   an incoming copy of another replica
//	  held/partition-<id>-<number>.frames      journal data of a partition that failed to open
//	  discard-<partition id>                   a request to discard a replica at the next startup
//	  quarantine/                              unknown partitions, replaced replicas, unreadable segments
//	  alerts.json                              unacknowledged alerts about lost data
//	  oidc-keys*.json                          a cache of the identity providers' public keys
//	  ORIGIN                                   detects a copied directory; only with remote.url
//	  NODE_ORIGIN                              the same for elections; only in a cluster
//	  BOOTSTRAP                                the address of a node that started empty, without seeds
//
// # Offloading
//
// ADR 24 says when a tiered log may delete segments that are in the bucket. These rules complete it:
//
//   - A replica deletes its oldest segments if they exceed local.retention.*, if one of them is
//     corrupt, or if less than eight times the upper free space watermark is left (at most a fifth of
//     the disk). The log start doesn't move.
//   - Each deletion is durable before the next begins, so a crash leaves no gap between segments.
//   - Segments roll at half the local retention. The leader of an idle log appends an entry to roll the
//     last one.
//   - The epoch table reaches back to the log start, so readers of old records see no truncation.
//   - Below the local segments, retention moves the log start by whole objects. It reads the manifest's
//     oldest pages to find them, and moves by whole pages while the bucket is unavailable. Unfinished
//     jobs hold the log start, but not local segments.
//   - An empty follower gets a copy that starts at the remote end, and so does a follower that is
//     corrupt or lacks offloaded entries. If the leader can't see the bucket, the copy has all of its
//     local segments instead.
//   - A follower with a full disk can't replicate as far as the manifest that would let it offload. The
//     leader sends it the remote end. If most of the follower's records are below that, it deletes its
//     replica and copies the rest.
package segment
