command: COMMIT_OFFSET
number: 23
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, OFFSET_OUT_OF_RANGE, GROUP_FULL, INVALID_PRODUCER_EPOCH, TRANSACTION_ABORTED, UNKNOWN_TRANSACTION, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Commits a group's offsets. Each partition's leader stores the offset in that partition's log, with the same durability
  as the topic's records. A committed offset never moves backward: an older commit, such as a late retry, succeeds and
  has no effect. To lower the offset, set `seek` and use an epoch from FENCE_GROUP. A retry of a seek succeeds and has
  no effect, unless the offset or its owner has changed since.

  A seek replaces all of a queue group's job states in the partition. It fails with INVALID_REQUEST if the group has a job
  below the offset that is dead or waits for its dead-letter topic. That check is skipped with `purge`, and for a mirror's
  copy of an offset, which has a `last_epoch`.

  Only the group member that owns a partition can commit its offset. A member takes ownership by sending FETCH_OFFSETS
  with the owner epoch from its assignment, and owns the partition once that request succeeds. After a group is deleted,
  commits from its former members are rejected like those of any previous owner.
request:
  doc: Lists the offsets to commit.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: seek, type: bool, doc: 'Set the offset even if it is lower. The owner epoch must be higher than that of every previous owner.'}
    - {name: items, type: '[]commit_offset_item', doc: 'One item per partition.'}
  tagged:
    - {tag: 0, name: transaction, type: transaction_ref, doc: 'The offsets take effect only if this transaction commits. It cannot be combined with `seek`.'}
    - {tag: 1, name: deferrable, type: bool, doc: 'Nobody is waiting for the response, so the broker may hold the offsets for up to 5 ms to share the next write''s fsync. It still responds only when they are stored. Ignored in a transaction and with `seek`.'}
    - {tag: 2, name: purge, type: bool, doc: 'With `seek`, also drop a queue group''s failed jobs below the offset.'}
response:
  doc: Reports the committed offsets.
  fields:
    - {name: items, type: '[]commit_offset_result', doc: 'One result per request item, in the same order.'}
structs:
  - name: commit_offset_item
    doc: The offset to commit for one partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: owner_epoch, type: i64, doc: 'The epoch from the member''s assignment, or from FENCE_GROUP for a seek. A normal commit needs the current owner''s epoch, and a seek needs a higher one. Any other epoch returns STALE_EPOCH.'}
      - {name: offset, type: i64, doc: 'Offset of the next record to read. An offset below the log start offset or above the actual high watermark returns OFFSET_OUT_OF_RANGE. An offset inside an open transaction is valid. In a mirror topic, a consumer group''s seek with a last epoch may be below the log start offset. A consumer group''s seek with a last_epoch of 0 or more can also copy the negative_commit of FETCH_OFFSETS.'}
      - {name: last_epoch, type: i32, doc: 'Leader epoch of the last record read, or -1 if unknown. A consumer that resumes here passes it to FETCH or SUBSCRIBE.'}
      - {name: metadata, type: string, doc: 'Any text of up to 1024 bytes. FETCH_OFFSETS returns it.'}
  - name: commit_offset_result
    doc: The result for one partition.
    fields:
      - {name: error, type: error, doc: 'The error, or code NONE if this offset or a newer one is stored.'}
      - {name: committed, type: i64, doc: 'The current committed offset, or -1 on error.'}
