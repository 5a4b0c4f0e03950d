command: DELIVER
number: 13
version: 1
answered: false
errors: [UNKNOWN_TOPIC, NOT_LEADER, LOG_TRUNCATED, OFFSET_OUT_OF_RANGE, PARTITION_UNAVAILABLE, CORRUPT_RECORD, STORAGE_ERROR]
doc: |-
  Pushes records to a subscription. The frame has the response bit set, and carries the request ID of the SUBSCRIBE that
  created the subscription. It may arrive before the response to that SUBSCRIBE. If a push reports an error, it has no
  records and costs no credit, and the broker removes the partition from the subscription. The client then adds the
  partition again, on another broker or at another offset if necessary.
push:
  answer: true
  doc: Carries records of one partition.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: cookie, type: u32, doc: 'The cookie from the SUBSCRIBE that added the partition.'}
    - {name: leader_epoch, type: i32, doc: 'The sender''s leader epoch.'}
    - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read. It stays at the first record of the oldest open transaction.'}
    - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
  tagged:
    - {tag: 0, name: error, type: error, doc: 'The error that ended delivery from this partition. Absent while delivery continues.'}
  bulk: {name: batches, doc: 'Complete record batches in offset order.'}
