package segment

// Stats are a store's counters and gauges. Counters only rise.
type Stats struct {
	AppendBytes     uint64 `metric:"pulsemq_appended_bytes_total Bytes of batches submitted to the disk."`
	Frames          uint64
	JournalGroups   uint64 `metric:"pulsemq_journal_groups_total Group commits written to the journal."`
	JournalBytes    uint64 `metric:"pulsemq_journal_bytes_total Bytes written to the journal."`
	JournalSyncs    uint64 `metric:"pulsemq_journal_syncs_total Journal fsyncs."`
	JournalRecycles uint64 `metric:"pulsemq_journal_recycles_total Journal files recycled."`
	JournalCopied   uint64 `metric:"pulsemq_journal_copied_bytes_total Bytes rewritten so that old journal files could be reused."`
	SegmentBytes    uint64 `metric:"pulsemq_segment_bytes_total Bytes written to segments."`
	SegmentWrites   uint64
	SegmentSyncs    uint64 `metric:"pulsemq_segment_syncs_total Segment fsyncs."`
	DirectFrames    uint64 `metric:"pulsemq_direct_frames_total Log entries that bypassed the journal: large batches, and backlogs of small ones."`
	ReadBytes       uint64 `metric:"pulsemq_disk_read_bytes_total Bytes read from segments."`
	ReadsCached     uint64 `metric:"pulsemq_reads_cached_total Reads served from memory."`
	ReadsDisk       uint64 `metric:"pulsemq_reads_disk_total Reads served from disk."`
	Rolls           uint64
	Failures        uint64 `metric:"pulsemq_storage_failures_total Failed disk writes and fsyncs."`
	Busy            uint64 `metric:"pulsemq_store_busy_total Batches rejected because the disk queues were full."`
	SegmentsRemoved uint64 `metric:"pulsemq_segments_removed_total Segments removed by retention, trimming, offloading or deletion."`
	OffloadedBytes  uint64 `metric:"pulsemq_remote_offloaded_bytes_total Bytes of segments that were removed from the local disk because their messages are in the bucket."`
	ScrubBytes      uint64 `metric:"pulsemq_scrub_bytes_total Bytes that the scrubber has read to check for corruption."`
	ScrubRecords    uint64 `metric:"pulsemq_scrub_damages_total{kind=records} Corruption found by the scrubber, by kind: records, file (no messages affected), index or state."`
	ScrubFiles      uint64 `metric:"pulsemq_scrub_damages_total{kind=file} Corruption found by the scrubber, by kind: records, file (no messages affected), index or state."`
	ScrubIndexes    uint64 `metric:"pulsemq_scrub_damages_total{kind=index} Corruption found by the scrubber, by kind: records, file (no messages affected), index or state."`
	ScrubStates     uint64 `metric:"pulsemq_scrub_damages_total{kind=state} Corruption found by the scrubber, by kind: records, file (no messages affected), index or state."`
	ScrubPasses     uint64 `metric:"pulsemq_scrub_passes_total Completed scrubber passes over all stored data."`
	Copies          uint64 `metric:"pulsemq_replica_copies_total Replicas on this node that were filled or repaired by copying another replica."`
	CopiedBytes     uint64 `metric:"pulsemq_replica_copied_bytes_total Bytes received to fill or repair replicas."`

	Compactions     uint64 `metric:"pulsemq_compactions_total Finished compaction passes."`
	CompactFailures uint64 `metric:"pulsemq_compaction_failures_total Compaction passes that failed and changed nothing."`
	CompactRead     uint64 `metric:"pulsemq_compaction_read_bytes_total Bytes read by compaction."`
	CompactWritten  uint64 `metric:"pulsemq_compaction_written_bytes_total Bytes written by compaction."`
	CompactRemoved  uint64 `metric:"pulsemq_compaction_removed_total Messages removed by compaction."`
	StatesWritten   uint64
	IndexesRebuilt  uint64 `metric:"pulsemq_indexes_rebuilt_total Indexes rebuilt from their segments."`

	RecoveredFrames    uint64 // frames replayed at startup
	RecoveredBytes     uint64 // size of those frames
	TailsTruncated     uint64 `metric:"pulsemq_tails_cut_total Incomplete writes truncated from the end of a log at startup."`
	Corruptions        uint64 // corrupt ranges found
	JournalCorruptions uint64
	Quarantined        uint64 `metric:"pulsemq_quarantined_total Unknown partitions and files that were moved to quarantine/."`

	Written        uint64  `metric:"pulsemq_disk_written_bytes_total Bytes written to the journal and segments, including padding."`
	AllCorruptions uint64  `metric:"pulsemq_damages_total Corrupt ranges found."`
	Amplification  float64 `metric:"pulsemq_write_amplification Bytes written to disk per byte produced, since startup."`

	// Gauges.
	Logs       int
	CacheBytes int64 `metric:"pulsemq_cache_bytes Bytes in the cache of recent messages (storage.tail-cache)."`
	OpenFiles  int   `metric:"pulsemq_open_files Open segment and index files."`
	// ReadsInFlight counts the reads that wait for the disk or for an index.
	ReadsInFlight int
	JournalFree   int   `metric:"pulsemq_journal_files_free Journal files that are free for reuse."`
	JournalLive   int   `metric:"pulsemq_journal_files_live Journal files whose data is still needed."`
	RiskBytes     int64 `metric:"pulsemq_at_risk_bytes Accepted bytes that a power loss would lose right now."`
	RiskSince     int64 // monotonic time of the oldest byte at risk, or 0
	Full          bool  `metric:"pulsemq_storage_full 1 if this node stores no new messages, because its disk is short of space or inodes."`
	ReadsFailing  bool  `metric:"pulsemq_disk_reads_failing 1 if a read of stored messages has failed in the last 20 seconds."`
	ClockJumped   bool  `metric:"pulsemq_clock_jumped 1 if the system clock has jumped by more than storage.clock-jump-max since startup."`
	// ScrubStart is the wall clock at the start of the last completed scrubber pass, or 0. All data
	// sealed by then has been verified since.
	ScrubStart int64
	ScrubLeft  int64 `metric:"pulsemq_scrub_left_bytes Bytes left to read in the current scrubber pass."`
}

// WriteAmplification returns the bytes written to disk, divided by the bytes of appended batches.
func (s *Stats) WriteAmplification() float64 {
	if s.AppendBytes == 0 {
		return 0
	}
	return float64(s.JournalBytes+s.SegmentBytes) / float64(s.AppendBytes)
}

// LogCount returns the number of open logs.
func (s *Store) LogCount() int { return len(s.logs.byID) }

// WrittenBytes returns the bytes written to the journal and to segments. It is much cheaper than Stats.
func (s *Store) WrittenBytes() uint64 { return s.stats.JournalBytes + s.stats.SegmentBytes }
