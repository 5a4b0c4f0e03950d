command: LEASED
number: 31
version: 1
answered: false
errors: [UNKNOWN_GROUP, UNKNOWN_TOPIC, STALE_EPOCH, NOT_LEADER, PARTITION_UNAVAILABLE, CORRUPT_RECORD, STORAGE_ERROR]
doc: |-
  Pushes leased records to a LEASE subscription. The frame has the response bit set, and carries the request ID of the
  LEASE that created the subscription. Batches are encoded as in FETCH. If a batch is large, the broker may strip out
  the records that are not part of this lease, which leaves gaps in the offsets.

  The member must skip records that are not listed in `leases`, because they are settled or leased to other members. If
  a record is listed but missing from the batches, compaction has removed it, and the member must ack it. If a push
  reports an error, the broker removes the partition from the subscription.
push:
  answer: true
  doc: Carries leased records of one partition.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: leader_epoch, type: i32, doc: 'The sender''s leader epoch.'}
    - {name: timeout_ms, type: u32, doc: 'Lease duration in milliseconds, counted from when the frame was sent.'}
    - {name: leases, type: '[]leased_range', doc: 'The leased records in offset order.'}
  tagged:
    - {tag: 0, name: error, type: error, doc: 'The error that ended delivery from this partition. Absent while delivery continues.'}
  bulk: {name: batches, doc: 'Record batches in offset order.'}
structs:
  - name: leased_range
    doc: A range of records that are leased together.
    fields:
      - {name: base_offset, type: i64, doc: 'Offset of the first record.'}
      - {name: next_offset, type: i64, doc: 'The offset after the last record.'}
      - {name: attempt, type: u32, doc: 'The attempt number of this delivery, starting at 1.'}
    tagged:
      - {tag: 0, name: last, type: bool, doc: 'True on the final attempt. If it is nacked, the records fail permanently.'}
