command: ALTER_SCHEDULE
number: 82
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, BATCH_TOO_LARGE, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Sets or deletes a recurring schedule of a topic. The broker responds when the change is durable. Setting a schedule
  again with the same expression and time zone keeps its next run time, so every instance of an application can set it
  at startup. [DESCRIBE_SCHEDULED](describe_scheduled.md) explains schedule topics.
enums:
  - name: catch_up
    type: u8
    doc: The policy for runs of a recurring schedule that were missed during downtime.
    values:
      - {name: latest, value: 0, doc: 'Deliver only the latest missed run.'}
      - {name: all, value: 1, doc: 'Deliver every missed run, in order.'}
      - {name: none, value: 2, doc: 'Skip missed runs. The latest run is still delivered if it is at most 10 seconds late.'}
request:
  doc: Carries the schedule.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the schedule topic, from METADATA.'}
    - {name: remove, type: bool, doc: 'Delete the schedule. Only its name is read.'}
    - {name: schedule, type: recurring_schedule, doc: 'The schedule. The due_ms of its message is ignored.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
response:
  doc: Reports the result.
  fields:
    - {name: existed, type: bool, doc: 'True if a schedule with that name already existed.'}
    - {name: next_due_ms, type: i64, doc: 'The next run time in Unix milliseconds, or -1 after a deletion.'}
