// Package ledger compares a run's acknowledgments with the contents of the log.
//
// Producers record which marks were acknowledged, and at which offsets. Readers record every mark
// that they find. This may happen concurrently and in any order: an end-to-end run often reads a
// batch before its producer gets the acknowledgment.
//
//	lost        acknowledged, but not found
//	duplicated  found more than once
//	reordered   found after a later mark of the same producer in the same partition
//	misplaced   found at a different offset than was acknowledged
//	unknown     found, but never sent
//
// A batch that was rejected or got no response may be in the log once or not at all.
package ledger
