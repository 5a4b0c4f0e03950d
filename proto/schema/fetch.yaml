command: FETCH
number: 11
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, LOG_TRUNCATED, OFFSET_OUT_OF_RANGE, PARTITION_UNAVAILABLE, CORRUPT_RECORD, STORAGE_ERROR]
doc: |-
  Reads record batches of one partition from an offset on and waits for more when there are too few. The first batch may
  begin before the offset: skip records below it. When the answer does not fit one chunk of about 1 MiB the broker sends
  several frames with the request's id, all but the last with more set. A batch larger than max_bytes comes alone, so
  that a consumer always gets on.
request:
  doc: Says what to read.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic''s id from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition''s number.'}
    - {name: leader_epoch, type: i32, doc: 'The epoch the client believes the leader to have; -1 when it does not know. -2 lets a follower that keeps up answer, with what it knows to be committed; after any refusal of a follower ask the leader.'}
    - {name: offset, type: i64, doc: 'Offset of the first record wanted, from the log start offset to the log end offset; from the high watermark on it waits. Others are OFFSET_OUT_OF_RANGE.'}
    - {name: last_epoch, type: i32, doc: 'Leader epoch of the last record the client has read (in its batch''s header); -1 when none. When the log has diverged since, the answer is LOG_TRUNCATED.'}
    - {name: min_bytes, type: u32, doc: 'Answer as soon as this many record bytes are there; 0 answers at once.'}
    - {name: max_wait_ms, type: u32, doc: 'Answer after this many milliseconds with what is there, also with nothing.'}
    - {name: max_bytes, type: u32, doc: 'Most record bytes wanted over all frames of the answer; 0 takes the broker''s limit.'}
    - {name: max_records, type: u32, doc: 'Stop after the batch that reaches this many records; 0 takes the broker''s limit.'}
response:
  doc: One chunk of the answer.
  fields:
    - {name: leader_epoch, type: i32, doc: 'Epoch of the leader that answers.'}
    - {name: high_watermark, type: i64, doc: 'One more than the last offset that consumers may see.'}
    - {name: log_start_offset, type: i64, doc: 'Offset of the first record still kept.'}
    - {name: log_end_offset, type: i64, doc: 'The next offset to be given out.'}
    - {name: more, type: bool, doc: 'True when another frame of this answer follows.'}
  bulk: {name: batches, doc: 'Whole record batches one after the other, in the order of their offsets; may be empty.'}
