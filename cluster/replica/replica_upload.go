package replica

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file holds what a leader needs to upload its log to the bucket.

// Export passes applied data frames to a sink.
func (r *Replica) Export(e *segment.Export) { r.store.Export(r.log, e) }

// AppliedOffset returns the offset after the entry at AppliedIndex.
func (r *Replica) AppliedOffset() core.Offset { return r.log.AppliedOffset() }

// DecidedOffset returns the offset below which the records are applied, and belong to no open
// transaction.
func (r *Replica) DecidedOffset() core.Offset { return r.log.DecidedOffset() }

// AppliedBytes returns the size of the data frames that have been applied since the log was opened.
func (r *Replica) AppliedBytes() int64 { return r.log.AppliedBytes() }

// AppliedState returns the log's state at AppliedIndex, without the owner's part.
func (r *Replica) AppliedState() *format.State { return r.log.AppliedState() }

// BytesFrom estimates the size of the local log at and after an offset.
func (r *Replica) BytesFrom(offset core.Offset) int64 { return r.log.BytesFrom(offset) }

// Sync requests an fsync of all entries, so that they are applied soon at any durability.
func (r *Replica) Sync() { r.store.Sync(r.log) }

// PauseCompaction keeps compaction from starting, and reports whether none is running.
func (r *Replica) PauseCompaction() bool { return r.store.PauseCompaction(r.log) }

// ResumeCompaction undoes PauseCompaction.
func (r *Replica) ResumeCompaction() { r.log.ResumeCompaction() }

// CompactionID returns a number that changes whenever compaction rewrites a part of the log.
func (r *Replica) CompactionID() uint64 { return r.log.CompactionID() }
