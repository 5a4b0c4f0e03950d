command: DESCRIBE_DEAD_LETTERS
number: 50
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT]
doc: |-
  Reports the states of the messages in one partition of a dead-letter topic. The client sends it to the partition's
  leader. If a transaction is changing some states, the broker waits for it to end. After 2 seconds, it returns
  PARTITION_UNAVAILABLE, and the client retries.
request:
  doc: Selects the partition and a page.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the dead-letter topic.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: from_offset, type: i64, doc: 'List only the ranges that end after this offset.'}
response:
  doc: Carries the states.
  fields:
    - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
    - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read.'}
    - {name: waiting, type: u64, doc: 'Number of waiting messages in the partition.'}
    - {name: replayed, type: u64, doc: 'Number of replayed messages in the partition.'}
    - {name: discarded, type: u64, doc: 'Number of discarded messages in the partition.'}
    - {name: ranges, type: '[]dead_letter_range', doc: 'Up to 10,000 ranges of replayed or discarded messages, in offset order. All other messages are waiting.'}
    - {name: more, type: bool, doc: 'True if more ranges follow. Request them from the last range''s next_offset.'}
    - {name: can_mark, type: bool, doc: 'Always true. Clients of release 0.9 need it to use MARK_DEAD_LETTERS.'}
    - {name: replay_groups, type: '[]replay_group', doc: 'Up to 1,000 groups in which replays with a filter or a destination stored their progress before feature level 9. The ranges include only replays of all messages or of one message.'}
enums:
  - name: dead_letter_state
    type: u8
    doc: The state of a message in a dead-letter topic.
    values:
      - {name: waiting, value: 0, doc: 'The next replay sends the message.'}
      - {name: replayed, value: 1, doc: 'A replay has sent the message.'}
      - {name: discarded, value: 2, doc: 'Replays skip the message.'}
structs:
  - name: dead_letter_range
    doc: Consecutive messages of a dead-letter topic that have the same state.
    fields:
      - {name: base_offset, type: i64, doc: 'Offset of the first message.'}
      - {name: next_offset, type: i64, doc: 'The offset after the last message.'}
      - {name: state, type: dead_letter_state, doc: '0 waiting, 1 replayed, 2 discarded.'}
  - name: replay_group
    doc: The progress of a replay before feature level 9.
    fields:
      - {name: group, type: string, doc: 'The group name, which ends with a hash of the replay''s destination and filters.'}
      - {name: committed, type: i64, doc: 'The offset that the replay had reached.'}
