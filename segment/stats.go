package segment

// Stats are a store's counters and gauges. Counters only rise.
type Stats struct {
	Appends         uint64 // batches
	AppendBytes     uint64 `metric:"pulsemq_appended_bytes_total Bytes of batches handed to the disk."`
	Frames          uint64
	JournalGroups   uint64 `metric:"pulsemq_journal_groups_total Groups written to the journal."`
	JournalBytes    uint64 `metric:"pulsemq_journal_bytes_total Bytes written to the journal."`
	JournalSyncs    uint64 `metric:"pulsemq_journal_syncs_total Syncs of the journal."`
	JournalRecycles uint64 `metric:"pulsemq_journal_recycles_total Journal files used again."`
	JournalCopied   uint64 `metric:"pulsemq_journal_copied_bytes_total Bytes copied forward when a journal file was used again."`
	SegmentBytes    uint64 `metric:"pulsemq_segment_bytes_total Bytes written to segments."`
	SegmentWrites   uint64
	SegmentSyncs    uint64 `metric:"pulsemq_segment_syncs_total Syncs of segments."`
	DirectFrames    uint64 `metric:"pulsemq_direct_frames_total Large batches written past the journal."`
	ReadBytes       uint64 `metric:"pulsemq_disk_read_bytes_total Bytes read from segments."`
	ReadsCached     uint64 `metric:"pulsemq_reads_cached_total Reads answered from memory."`
	ReadsDisk       uint64 `metric:"pulsemq_reads_disk_total Reads that went to the disk."`
	Rolls           uint64
	Failures        uint64 `metric:"pulsemq_storage_failures_total Writes and syncs that failed."`
	Busy            uint64 `metric:"pulsemq_store_busy_total Batches refused because the disk's queues were full."`
	Retained        uint64 `metric:"pulsemq_segments_removed_total Segments removed by retention, trim and deletion."`
	ScrubBytes      uint64 `metric:"pulsemq_scrub_bytes_total Bytes of stored records read again to find damage."`
	ScrubRecords    uint64 `metric:"pulsemq_scrub_damages_total{kind=records} Damages found by reading again, by what is hurt: records, a file but none of its records, an index, a state."`
	ScrubFiles      uint64 `metric:"pulsemq_scrub_damages_total{kind=file} Damages found by reading again, by what is hurt: records, a file but none of its records, an index, a state."`
	ScrubIndexes    uint64 `metric:"pulsemq_scrub_damages_total{kind=index} Damages found by reading again, by what is hurt: records, a file but none of its records, an index, a state."`
	ScrubStates     uint64 `metric:"pulsemq_scrub_damages_total{kind=state} Damages found by reading again, by what is hurt: records, a file but none of its records, an index, a state."`
	ScrubPasses     uint64 `metric:"pulsemq_scrub_passes_total Times that all stored records have been read again."`
	Copies          uint64 `metric:"pulsemq_replica_copies_total Replicas of this node that were filled or repaired by a copy of another one."`
	CopiedBytes     uint64 `metric:"pulsemq_replica_copied_bytes_total Bytes that were received for such copies."`

	Compactions     uint64 `metric:"pulsemq_compactions_total Compaction passes ended."`
	CompactFailures uint64 `metric:"pulsemq_compaction_failures_total Compaction passes that failed and changed nothing."`
	CompactRead     uint64 `metric:"pulsemq_compaction_read_bytes_total Bytes read by compaction."`
	CompactWritten  uint64 `metric:"pulsemq_compaction_written_bytes_total Bytes written by compaction."`
	CompactRemoved  uint64 `metric:"pulsemq_compaction_removed_total Records that compaction left out."`
	StatesWritten   uint64
	IndexesRebuilt  uint64 `metric:"pulsemq_indexes_rebuilt_total Indexes made again from their segments."`

	RecoveredFrames uint64 // that were replayed at the start
	RecoveredBytes  uint64 // of those frames
	UncleanStarts   uint64
	TailsCut        uint64 `metric:"pulsemq_tails_cut_total Torn tails cut at the start."`
	Damages         uint64 // damaged ranges found
	JournalDamages  uint64
	Quarantined     uint64 `metric:"pulsemq_quarantined_total Partitions and files kept aside because nothing is known of them."`

	Written       uint64  `metric:"pulsemq_disk_written_bytes_total Bytes written to journal and segments, with padding."`
	AllDamages    uint64  `metric:"pulsemq_damages_total Damaged ranges found."`
	Amplification float64 `metric:"pulsemq_write_amplification Bytes written to disk per byte of batch, since the start."`

	// Gauges.
	Logs       int
	CacheBytes int64 `metric:"pulsemq_cache_bytes Bytes in the tail cache."`
	OpenFiles  int   `metric:"pulsemq_open_files Open segment and index files."`
	// ReadsUnderWay are those that wait for the disk, or for an index.
	ReadsUnderWay int
	JournalFree   int   `metric:"pulsemq_journal_files_free Journal files that hold nothing needed."`
	JournalLive   int   `metric:"pulsemq_journal_files_live Journal files that hold something needed."`
	RiskBytes     int64 `metric:"pulsemq_at_risk_bytes Bytes accepted that a power cut now would lose."`
	RiskSince     int64 // monotonic, the oldest of them; 0 none
	Full          bool  `metric:"pulsemq_storage_full 1 while the disk has too little space to produce."`
	ClockJumped   bool  `metric:"pulsemq_clock_jumped 1 while the wall clock differs from what it was at the start by more than storage.clock-jump-max."`
	// ScrubBegan is the wall clock when the last ended pass began: what was sealed then
	// has been read again since. 0: no pass has ended yet.
	ScrubBegan int64
	ScrubLeft  int64 `metric:"pulsemq_scrub_left_bytes Bytes that the scrub under way has still to read."`
}

// WriteAmplification is how many bytes reached the disk per byte of batch.
func (s *Stats) WriteAmplification() float64 {
	if s.AppendBytes == 0 {
		return 0
	}
	return float64(s.JournalBytes+s.SegmentBytes) / float64(s.AppendBytes)
}
