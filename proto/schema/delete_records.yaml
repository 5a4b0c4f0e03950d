command: DELETE_RECORDS
number: 15
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, OFFSET_OUT_OF_RANGE, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Deletes the records of a partition below an offset. Once the response arrives, the records can never be read again.
  Disk space is freed one whole segment at a time.
request:
  doc: Names the partition and the offset.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown.'}
    - {name: before_offset, type: i64, doc: 'First offset to keep, or -1 for the high watermark. An offset above the actual high watermark, which includes open transactions, returns OFFSET_OUT_OF_RANGE. An offset after the first record of an open transaction returns PARTITION_UNAVAILABLE until that transaction has ended. An offset at or below the log start offset has no effect.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
response:
  doc: Reports the new start of the log.
  fields:
    - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
