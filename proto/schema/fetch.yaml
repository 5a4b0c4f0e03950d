command: FETCH
number: 11
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, LOG_TRUNCATED, OFFSET_OUT_OF_RANGE, PARTITION_UNAVAILABLE, CORRUPT_RECORD, STORAGE_ERROR]
doc: |-
  Reads record batches from one partition, waiting if too few are available. The first batch may start before the
  requested offset, so the client must skip earlier records. A response larger than about 1 MiB is split into several
  frames with the same request ID, and all but the last have `more` set. A batch larger than max_bytes is returned
  alone, so a consumer always makes progress.
request:
  doc: Selects the records to read.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown. Send -2 to read from an in-sync follower, which returns only records that it knows are committed. After any error from a follower, use the leader.'}
    - {name: offset, type: i64, doc: 'First offset to read. If it is at or above the high watermark, the broker waits for records. An offset below the log start offset or above the log end offset returns OFFSET_OUT_OF_RANGE.'}
    - {name: last_epoch, type: i32, doc: 'Leader epoch from the header of the last batch read, or -1 if none. The broker returns LOG_TRUNCATED if the log has since diverged from what the client read.'}
    - {name: min_bytes, type: u32, doc: 'Respond as soon as this many record bytes are available. 0 responds immediately.'}
    - {name: max_wait_ms, type: u32, doc: 'Respond after this many milliseconds, even with no records.'}
    - {name: max_bytes, type: u32, doc: 'Maximum record bytes across all frames of the response. 0 uses the broker''s limit.'}
    - {name: max_records, type: u32, doc: 'Stop after the batch that reaches this many records. 0 uses the broker''s limit.'}
response:
  doc: One chunk of the response.
  fields:
    - {name: leader_epoch, type: i32, doc: 'The leader epoch.'}
    - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read. It stays at the first record of the oldest open transaction.'}
    - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
    - {name: log_end_offset, type: i64, doc: 'The offset that the next appended record will get.'}
    - {name: more, type: bool, doc: 'True if another frame of this response follows.'}
  bulk: {name: batches, doc: 'Complete record batches in offset order. May be empty.'}
