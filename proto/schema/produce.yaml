command: PRODUCE
number: 10
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, PARTITION_UNAVAILABLE, CORRUPT_BATCH, BATCH_TOO_LARGE, INVALID_TIMESTAMP, UNSUPPORTED_COMPRESSION, INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE, UNKNOWN_PRODUCER, DUPLICATE_SEQUENCE, TRANSACTION_ABORTED, UNKNOWN_TRANSACTION, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Appends one record batch to one partition. The fixed fields come first so that the broker can route the request before
  the batch has arrived. When acks is 0, the broker responds only if the request fails, with an ERROR.

  Requests for one partition on one connection take effect in the order they were sent. If an idempotent producer's
  batch is rejected, its later batches are also rejected, with OUT_OF_ORDER_SEQUENCE, which preserves the order. Without
  a producer ID, the later batches are stored, so a retried batch ends up after them. A producer that has no ID and
  needs ordering must keep only one request in flight per partition.

  A batch in a transaction is a replay of dead letters if it has attributes and the header `mq-group` but not `mq-topic`,
  or if the request has the field `replay`. The broker rejects a replay with INVALID_REQUEST if it would bring unfinished
  jobs close to retention.bytes. Only then is the error's limit set, to that size. In a compacted topic, the broker also
  rejects a replay that would replace a newer value or an unfinished job. It reads the partition to check that, so a
  transaction must have only one replayed batch in flight per partition.
enums:
  - name: acks
    type: u8
    doc: The acknowledgment mode of a PRODUCE.
    values:
      - {name: none, value: 0, doc: 'Do not respond on success.'}
      - {name: durable, value: 1, doc: 'Respond when the batch has reached the topic''s durability level.'}
  - name: durability
    type: u8
    doc: The durability level of an acknowledged record.
    values:
      - {name: none, value: 0, doc: 'Accepted in memory.'}
      - {name: batch, value: 1, doc: 'Written to the log (on a quorum of replicas, if replicated). The fsync follows within flush.ms or flush.bytes.'}
      - {name: sync, value: 2, doc: 'Fsynced (on a quorum of replicas, if replicated).'}
request:
  doc: Carries a batch and its destination.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown. An epoch below the broker''s returns FENCED_LEADER_EPOCH, and one above it returns UNKNOWN_LEADER_EPOCH.'}
    - {name: acks, type: acks, doc: '0 none, 1 durable. Other values return INVALID_REQUEST.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait for durability. 0 means 30 seconds. The batch may still be stored after TIMED_OUT.'}
  tagged:
    - {tag: 0, name: transaction, type: transaction_ref, doc: 'The transaction that the batch belongs to. The batch has the same producer ID and epoch, and acks must be 1.'}
    - {tag: 1, name: replay, type: replay_checks, doc: 'Marks a batch in a transaction as a replay of dead letters.'}
  bulk: {name: batch, doc: 'Exactly one record batch.'}
response:
  doc: Reports where the batch was stored.
  fields:
    - {name: base_offset, type: i64, doc: 'Offset of the batch''s first record. For a duplicate, it is the offset of the original.'}
    - {name: append_time_ms, type: i64, doc: 'With message.timestamp.type=append, the timestamp that the broker gave all records, in Unix milliseconds. Otherwise -1, and the records keep their own timestamps.'}
    - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
    - {name: durability, type: durability, doc: 'The level that the batch has reached: 0 none, 1 batch, 2 sync.'}
    - {name: duplicate, type: bool, doc: 'True if the batch was already stored and was not stored again.'}
  tagged:
    - {tag: 0, name: dropped, type: dropped_records, doc: 'Records that were dropped because of duplicate IDs. Their offsets remain as gaps. Absent if there are none.'}
structs:
  - name: replay_checks
    doc: Says how the broker checks a replay of dead letters.
    fields:
      - {name: force, type: bool, doc: 'Store the batch even if retention or compaction may then delete other messages.'}
      - {name: keys_from, type: i64, doc: 'In a compacted topic, the offset from which the broker looks for the batch''s keys. Use 0, unless the client has checked the earlier messages.'}
  - name: dropped_records
    doc: Lists the duplicates in a batch.
    fields:
      - {name: duplicates, type: '[]duplicate_record', doc: 'The duplicates in batch order.'}
  - name: duplicate_record
    doc: A record whose ID the partition had already stored.
    fields:
      - {name: position, type: u32, doc: 'Its zero-based position in the batch.'}
      - {name: offset, type: i64, doc: 'Offset of the original record with that ID.'}
