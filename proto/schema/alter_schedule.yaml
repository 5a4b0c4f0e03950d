command: ALTER_SCHEDULE
number: 82
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, BATCH_TOO_LARGE, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Sets or deletes a recurring schedule of a topic, and is answered when that is durable. One that is set again with the
  same expression and time zone keeps its next time, so every instance of an application may set it at its start.
  [DESCRIBE_SCHEDULED](describe_scheduled.md) says what a schedule topic is.
enums:
  - name: catch_up
    type: u8
    doc: What a recurring schedule delivers of the times that passed in a downtime.
    values:
      - {name: latest, value: 0, doc: 'The last of them.'}
      - {name: all, value: 1, doc: 'Each of them, in order.'}
      - {name: none, value: 2, doc: 'Nothing, unless the last of them is at most 10 seconds ago.'}
request:
  doc: Carries the schedule.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The id of the schedule topic from METADATA.'}
    - {name: remove, type: bool, doc: 'Whether to delete the schedule; only its name is read then.'}
    - {name: schedule, type: recurring_schedule, doc: 'The schedule. The due_ms of its message is not read.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait until the change is durable; 0 takes the broker''s default.'}
response:
  doc: Says what has changed.
  fields:
    - {name: existed, type: bool, doc: 'Whether there was a schedule of that name.'}
    - {name: next_due_ms, type: i64, doc: 'Unix milliseconds of its next message; -1 after a deletion.'}
