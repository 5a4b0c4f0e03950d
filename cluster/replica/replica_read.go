package replica

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file gives read-only access to a replica's log.

// Read starts a read, and reports whether it has already finished. See segment.Store.Read.
func (r *Replica) Read(read *segment.Read) bool {
	read.Log = r.log
	return r.store.Read(read)
}

// TryCloseFrame reports whether the log can be read to its end. See segment.Store.TryCloseFrame.
func (r *Replica) TryCloseFrame(now int64) bool { return r.store.TryCloseFrame(r.log, now) }

// JournalSpacing returns segment.Store.Spacing.
func (r *Replica) JournalSpacing() int64 { return r.store.Spacing() }

// ReadBlock serves a read from downloaded frames. See segment.Store.ReadBlock.
func (r *Replica) ReadBlock(read *segment.Read, frames []byte, limit core.Offset) {
	read.Log = r.log
	r.store.ReadBlock(read, frames, limit)
}

// LocalStart returns the first offset that this replica can read from its own disk.
func (r *Replica) LocalStart() core.Offset { return r.log.LocalStart() }

// ReadCost estimates the bytes read from disk to fetch the batch at an offset.
func (r *Replica) ReadCost(offset core.Offset) int64 { return r.log.ReadCost(offset) }

// CachedBytes returns the size of a range of offsets. See segment.Log.CachedBytes.
func (r *Replica) CachedBytes(from, limit core.Offset, enough int) (bytes int, ok bool) {
	return r.log.CachedBytes(from, limit, enough)
}

// LookupTime finds the first record with a timestamp at or after millis.
func (r *Replica) LookupTime(millis int64, owner segment.LookupOwner) {
	r.store.LookupTime(r.log, millis, owner)
}

// LookupMaxTimestamp finds the first record with the greatest timestamp.
func (r *Replica) LookupMaxTimestamp(owner segment.LookupOwner) {
	r.store.LookupMaxTimestamp(r.log, owner)
}

// LookupMaxCommitted finds the first committed record with the greatest timestamp. See
// segment.Store.LookupMaxCommitted.
func (r *Replica) LookupMaxCommitted(stable core.Offset, recent *aborted.Table, owner segment.LookupOwner) {
	r.store.LookupMaxCommitted(r.log, stable, recent, owner)
}

// Epochs returns the log's table of leader epochs, which must not be modified.
func (r *Replica) Epochs() *format.EpochTable { return r.log.Epochs() }

// SizeBytes returns the size of the log.
func (r *Replica) SizeBytes() int64 { return r.log.SizeBytes() }

// TotalBytes returns the size of the log, including offloaded records.
func (r *Replica) TotalBytes() int64 { return r.log.TotalBytes() }

// TotalBytesFrom estimates how much of TotalBytes is at or after an offset.
func (r *Replica) TotalBytesFrom(offset core.Offset) int64 { return r.log.TotalBytesFrom(offset) }

// PinnedBytes estimates how much space a trim to an offset can't free.
func (r *Replica) PinnedBytes(offset core.Offset) int64 { return r.log.PinnedBytes(offset) }

// RecordBytesFrom is like TotalBytesFrom, without state frames. See segment.Store.RecordBytesFrom.
func (r *Replica) RecordBytesFrom(offset core.Offset) int64 {
	return r.store.RecordBytesFrom(r.log, offset)
}

// KeepSegments keeps the files of corrupt records from being deleted. See segment.Store.KeepSegments.
func (r *Replica) KeepSegments(first, next core.Offset) { r.store.KeepSegments(r.log, first, next) }

// CorruptRanges returns the log's known corrupt ranges.
func (r *Replica) CorruptRanges() []segment.CorruptRange { return r.log.CorruptRanges() }
