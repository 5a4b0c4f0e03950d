command: DESCRIBE_QUEUE
number: 33
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_GROUP, INVALID_REQUEST, GROUP_KIND_MISMATCH, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Tells how a queue group stands in partitions. A broker answers for the partitions it leads.
request:
  doc: Says what is asked for.
  fields:
    - {name: group, type: string, doc: 'The group''s name.'}
    - {name: all, type: bool, doc: 'Every partition that this broker leads and the group has leased from; items must be empty.'}
    - {name: items, type: '[]topic_partition', doc: 'The partitions asked for.'}
response:
  doc: Says how the group stands.
  fields:
    - {name: items, type: '[]queue_partition', doc: 'One result per item of the request in the same order; or one per partition in the order of topic ids and numbers.'}
structs:
  - name: queue_partition
    doc: How a queue group stands in one partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
      - {name: partition, type: u32, doc: 'The partition''s number.'}
      - {name: error, type: error, doc: 'Why there is no answer; code NONE when there is one.'}
      - {name: low_offset, type: i64, doc: 'Everything below is settled. It is that of the oldest dead record when there is one, and the group has come further.'}
      - {name: high_offset, type: i64, doc: 'Nothing from here on has been leased yet.'}
      - {name: high_watermark, type: i64, doc: 'One more than the last offset that consumers may see.'}
      - {name: available, type: u64, doc: 'Records that can be leased now.'}
      - {name: leased, type: u64, doc: 'Records that are leased.'}
      - {name: delayed, type: u64, doc: 'Records that wait for their delay.'}
      - {name: dying, type: u64, doc: 'Records that are on their way to the dead-letter topic.'}
      - {name: dead, type: u64, doc: 'Records whose attempts are used up, or that were rejected, while the topic had no dead-letter topic.'}
      - {name: window_records, type: u64, doc: 'Records between the oldest that is neither settled nor dead, and the high offset.'}
      - {name: window_records_max, type: u64, doc: 'How many there may be; then nothing is leased until the oldest is settled.'}
      - {name: blockers, type: '[]queue_blocker', doc: 'The oldest records that are not settled, at most 10, of which at least 5 are not dead if there are as many.'}
    tagged:
      - {tag: 0, name: dead_places, type: '[]queue_place', doc: 'Where dead records lie that the group has passed over, the oldest first; as many as the answer has room for.'}
      - {tag: 1, name: hold, type: queue_hold, doc: 'What holds the group''s deliveries back in the partition.'}
      - {tag: 2, name: key_waiting, type: u64, doc: 'Records of the window that wait for earlier ones of their key, or for its rate.'}
  - name: queue_place
    doc: 'Dead records one after the other, base up to but not including next. They hold nothing up, and can still be read from their topic.'
    fields:
      - {name: base_offset, type: i64, doc: 'The first record.'}
      - {name: next_offset, type: i64, doc: 'One more than the last record.'}
      - {name: attempt, type: u32, doc: 'How often they were delivered.'}
      - {name: reason, type: string, doc: 'Why they died.'}
  - name: queue_blocker
    doc: One of the oldest records that are not settled.
    fields:
      - {name: offset, type: i64, doc: 'The record.'}
      - {name: attempt, type: u32, doc: 'How often it has been delivered.'}
      - {name: state, type: queue_record_state, doc: 'What it waits for.'}
      - {name: member_id, type: string, doc: 'Who has it leased; empty when nobody has.'}
      - {name: until_ms, type: i64, doc: 'When the lease or the delay is over, in Unix milliseconds; -1 for neither.'}
      - {name: reason, type: string, doc: 'Why it is dying or dead, or was given back last; may be empty.'}
enums:
  - name: queue_record_state
    type: u8
    doc: Where a record of a queue group stands.
    values:
      - {name: available, value: 0, doc: 'It can be leased.'}
      - {name: leased, value: 1, doc: 'A member has it.'}
      - {name: delayed, value: 2, doc: 'It waits for its delay.'}
      - {name: dying, value: 3, doc: 'It is on its way to the dead-letter topic.'}
      - {name: dead, value: 4, doc: 'Its attempts are used up, or it was rejected, and there is no dead-letter topic.'}
  - name: queue_hold
    type: u8
    doc: What holds the deliveries of a queue group back.
    values:
      - {name: none, value: 0, doc: 'Nothing.'}
      - {name: paused, value: 1, doc: 'Somebody has paused the group.'}
      - {name: breaker, value: 2, doc: 'The circuit breaker is open: too many deliveries have failed.'}
      - {name: concurrency, value: 3, doc: 'The group has max.in.flight records leased.'}
      - {name: rate, value: 4, doc: 'The group has reached max.rate.'}
      - {name: coordinator, value: 5, doc: 'The coordinator, which counts for the group''s limits, is new or does not answer.'}
