command: DESCRIBE_SCHEDULED
number: 81
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Lists a topic's scheduled messages and recurring schedules. Messages are paginated in delivery order.

  Messages and schedules are stored in the topic's *schedule topic*, whose name is `__pulsemq.scheduled.` followed by
  the topic name. The schedule topic has one partition and shares the topic's permissions. It is created when a caller
  with the `produce` permission requests it by name in METADATA. To check whether the schedule topic exists without
  creating it, use DESCRIBE_TOPIC.

  To schedule a message, PRODUCE it to the schedule topic with the header `mq-deliver-at` or `mq-delay`, and set the
  batch's [attributes bit](behaviour.md#attributes-of-messages). To choose the target partition, put its number (in
  decimal) in the header `mq-deliver-partition`. Without that header, the broker partitions by key.
request:
  doc: Selects a page.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the schedule topic, from METADATA.'}
    - {name: messages_max, type: u32, doc: 'Maximum number of messages to list, capped at 1,000. With 0, no messages are listed, and recurring schedules are listed without their keys, values and headers.'}
    - {name: cursor, type: bytes, doc: 'The cursor from the previous page, or empty for the first page.'}
response:
  doc: One page of results.
  fields:
    - {name: waiting, type: u64, doc: 'Number of pending messages. It may include canceled ones while cancels_pending is not 0.'}
    - {name: waiting_bytes, type: u64, doc: 'Approximate size of the pending messages.'}
    - {name: cancels_pending, type: u32, doc: 'Number of canceled keys and IDs whose messages are still on disk.'}
    - {name: next_due_ms, type: i64, doc: 'When the first message after the cursor is due, in Unix milliseconds, or -1 if there is none.'}
    - {name: messages, type: '[]scheduled_message', doc: 'The messages in delivery order, excluding canceled ones. A page ends early at 256 KiB.'}
    - {name: cursor, type: bytes, doc: 'The cursor for the next page, or empty on the last page.'}
    - {name: schedules, type: '[]recurring_schedule', doc: 'All recurring schedules, sorted by name. Only on the first page.'}
  tagged:
    - {tag: 0, name: in_transit, type: scheduled_transit, doc: 'Present while due messages are being moved to their topic. Those messages are not listed, and may not be in the topic yet.'}
    - {tag: 1, name: nulls, type: scheduled_nulls, doc: 'Distinguishes null from empty in `messages`. Absent if all of its lists are empty.'}
structs:
  - name: scheduled_transit
    doc: The due times of the messages that are being moved to their topic. To wait for these messages, save to_ms and poll the first page. They have all arrived once from_ms and next_due_ms are each either unset or later than the saved time.
    fields:
      - {name: from_ms, type: i64, doc: 'When the earliest message was due, in Unix milliseconds.'}
      - {name: to_ms, type: i64, doc: 'The end of the range, in Unix milliseconds.'}
  - name: scheduled_nulls
    doc: Distinguishes null fields from empty ones. Both are encoded with length 0 in `messages`. By default, a zero-length key is null and a zero-length value is empty. These lists give the exceptions, as zero-based indexes in ascending order.
    fields:
      - {name: empty_keys, type: '[]u32', doc: 'Indexes of the messages whose key is empty rather than null.'}
      - {name: null_values, type: '[]u32', doc: 'Indexes of the messages whose value is null.'}
      - {name: null_headers, type: '[]u32', doc: 'Indexes of the headers whose value is null. Headers are numbered consecutively across all messages on the page.'}
