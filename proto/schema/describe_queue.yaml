command: DESCRIBE_QUEUE
number: 33
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_GROUP, INVALID_REQUEST, GROUP_KIND_MISMATCH, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Reports a queue group's state per partition. A broker reports only on partitions that it leads.
request:
  doc: Selects the group and partitions.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: all, type: bool, doc: 'Select every partition on this leader that the group has leased records from. Requires `items` to be empty.'}
    - {name: items, type: '[]topic_partition', doc: 'The partitions to describe.'}
  tagged:
    - {tag: 0, name: retrying_max, type: u32, doc: 'Maximum number of records to list in each partition''s `retrying`, capped at 100.'}
    - {tag: 1, name: retrying_from, type: i64, doc: 'The lowest offset to list in `retrying`.'}
response:
  doc: Reports the state of each partition.
  fields:
    - {name: items, type: '[]queue_partition', doc: 'One result per request item, in the same order. If `all` is set, results are sorted by topic ID and partition.'}
  tagged:
    - {tag: 0, name: coverage, type: coverage, doc: 'If `all` is set, the partitions that the broker searched. Absent if it would exceed 256 KiB. To be sure of a partition without it, name the partition in `items`.'}
structs:
  - name: queue_partition
    doc: The state of a queue group in one partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: error, type: error, doc: 'The error, or code NONE on success.'}
      - {name: low_offset, type: i64, doc: 'All records below this offset are settled. This offset stops at a dead record, even though the group keeps processing later records.'}
      - {name: high_offset, type: i64, doc: 'No record at or above this offset has been leased yet.'}
      - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read. If transactions have left an offset gap at the end of the partition, it excludes that gap, unless the group has already passed the gap.'}
      - {name: available, type: u64, doc: 'Records that can be leased now.'}
      - {name: leased, type: u64, doc: 'Records that are currently leased.'}
      - {name: delayed, type: u64, doc: 'Records waiting for a retry delay.'}
      - {name: dying, type: u64, doc: 'Records that are being dead-lettered.'}
      - {name: dead, type: u64, doc: 'Records that failed permanently (out of attempts, or rejected) while the topic had no dead-letter topic.'}
      - {name: window_records, type: u64, doc: 'Number of records that are in flight or about to be.'}
      - {name: window_records_max, type: u64, doc: 'The limit on window_records. At the limit, no new record is leased.'}
      - {name: blockers, type: '[]queue_blocker', doc: 'Up to 10 of the oldest unsettled records. At least 5 of the 10 entries are reserved for records that are not dead.'}
    tagged:
      - {tag: 0, name: dead_places, type: '[]queue_place', doc: 'Ranges of dead records, oldest first. The list is limited by the size of the response.'}
      - {tag: 1, name: hold, type: queue_hold, doc: 'The reason that deliveries from this partition are held back.'}
      - {tag: 2, name: key_waiting, type: u64, doc: 'Records in the window that are waiting for an earlier record with the same key, or for the key''s rate limit.'}
      - {tag: 3, name: retrying, type: '[]queue_blocker', doc: 'Records that are waiting for a retry delay or snooze to end, in offset order. The list is limited by retrying_max and by the size of the response.'}
      - {tag: 4, name: ready, type: u64, doc: 'All records that are waiting for a worker or for their key, excluding the offset gaps that the broker has found. With priorities, it is an upper bound. Valid only if has_ready is set.'}
      - {tag: 7, name: has_ready, type: bool, doc: 'Always true. Clients of release 0.9 need it to use the ready count.'}
      - {tag: 8, name: suspects, type: u64, doc: 'Unfinished records that may have crashed their workers. Each worker gets one of them at a time.'}
  - name: queue_place
    doc: A range of consecutive dead records. They do not block the queue and can still be read from their topic.
    fields:
      - {name: base_offset, type: i64, doc: 'Offset of the first record.'}
      - {name: next_offset, type: i64, doc: 'The offset after the last record.'}
      - {name: attempt, type: u32, doc: 'Number of deliveries.'}
      - {name: reason, type: string, doc: 'The failure reason.'}
  - name: queue_blocker
    doc: One of the oldest unsettled records.
    fields:
      - {name: offset, type: i64, doc: 'The record''s offset.'}
      - {name: attempt, type: u32, doc: 'Number of deliveries so far.'}
      - {name: state, type: queue_record_state, doc: 'The record''s state.'}
      - {name: member_id, type: string, doc: 'The member that has the lease, or empty if none does.'}
      - {name: until_ms, type: i64, doc: 'When the lease or delay ends, in Unix milliseconds, or -1 if there is neither.'}
      - {name: reason, type: string, doc: 'The reason for the latest failure or nack. May be empty.'}
enums:
  - name: queue_record_state
    type: u8
    doc: The state of a record in a queue group.
    values:
      - {name: available, value: 0, doc: 'Ready to be leased.'}
      - {name: leased, value: 1, doc: 'Leased to a member.'}
      - {name: delayed, value: 2, doc: 'Waiting for a retry delay.'}
      - {name: dying, value: 3, doc: 'Being dead-lettered.'}
      - {name: dead, value: 4, doc: 'Failed permanently in a topic that has no dead-letter topic.'}
  - name: queue_hold
    type: u8
    doc: The reason that a queue group's deliveries are held back.
    values:
      - {name: none, value: 0, doc: 'Deliveries are not held back.'}
      - {name: paused, value: 1, doc: 'The group is paused.'}
      - {name: breaker, value: 2, doc: 'The circuit breaker is open because too many deliveries failed.'}
      - {name: concurrency, value: 3, doc: 'The group has max.in.flight records leased.'}
      - {name: rate, value: 4, doc: 'The group has reached max.rate.'}
      - {name: coordinator, value: 5, doc: 'The group''s coordinator, which enforces its limits, has just changed or is not responding.'}
