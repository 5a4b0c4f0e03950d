command: CANCEL_SCHEDULED
number: 80
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Cancels the scheduled messages of a topic that have one of some keys or ids. It concerns those that were stored before
  it and are not due yet, and is answered when it is durable. The answer does not say whether there were any.
  [DESCRIBE_SCHEDULED](describe_scheduled.md) says what a schedule topic is.
request:
  doc: Names 1 to 1,000 keys and ids, of at most 64 KiB together.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The id of the schedule topic from METADATA.'}
    - {name: matches, type: '[]scheduled_match', doc: 'What to cancel.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait until the change is durable; 0 takes the broker''s default.'}
response:
  doc: Says that it is durable.
  fields: []
structs:
  - name: scheduled_match
    doc: A key or an id.
    fields:
      - {name: by_id, type: bool, doc: 'Whether the value is compared with the header mq-id, and not with the key.'}
      - {name: value, type: bytes, doc: 'The key or id; not empty.'}
