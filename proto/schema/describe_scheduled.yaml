command: DESCRIBE_SCHEDULED
number: 81
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Says what waits to be delivered to a topic: scheduled messages, in pages by their times, and recurring schedules.

  They are kept in its *schedule topic*, which is named `__pulsemq.scheduled.` and the topic's name, has one partition,
  and the topic's rights. METADATA makes it when somebody who may produce asks for that name; DESCRIBE_TOPIC
  tells whether it exists without making it. To schedule a message, PRODUCE it there in a batch with attributes, with
  the header `mq-deliver-at` or `mq-delay`. The header `mq-deliver-partition`, a decimal number, fixes its partition
  in the topic; without it the broker chooses by the key.
request:
  doc: Names a page.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The id of the schedule topic from METADATA.'}
    - {name: messages_max, type: u32, doc: 'How many messages to list; more than 1,000 is 1,000. With 0 the answer has no keys, values or headers, of schedules neither.'}
    - {name: cursor, type: bytes, doc: 'That of the previous page; empty for the first.'}
response:
  doc: One page.
  fields:
    - {name: waiting, type: u64, doc: 'Messages that wait. While cancels_pending is not 0 it may include cancelled ones.'}
    - {name: waiting_bytes, type: u64, doc: 'About what they take.'}
    - {name: cancels_pending, type: u32, doc: 'Cancelled keys and ids whose messages are not yet removed from the disk.'}
    - {name: next_due_ms, type: i64, doc: 'Unix milliseconds at which the first message behind the cursor is due; -1 when there is none.'}
    - {name: messages, type: '[]scheduled_message', doc: 'In the order of their delivery; never a cancelled one. A page ends early at 256 KiB.'}
    - {name: cursor, type: bytes, doc: 'Names the next page; empty on the last.'}
    - {name: schedules, type: '[]recurring_schedule', doc: 'All recurring schedules in the order of their names, on the first page.'}
  tagged:
    - {tag: 0, name: in_transit, type: scheduled_transit, doc: 'Present while messages that fell due are listed no more, and may not be in their topic yet.'}
    - {tag: 1, name: nulls, type: scheduled_nulls, doc: 'Tells null from empty in `messages`. Absent when its lists are empty.'}
structs:
  - name: scheduled_transit
    doc: Bounds the messages on their way. They have arrived once a first page has neither a from_ms nor a next_due_ms up to this to_ms.
    fields:
      - {name: from_ms, type: i64, doc: 'Unix milliseconds at which the earliest was due.'}
      - {name: to_ms, type: i64, doc: 'Unix milliseconds up to which to wait.'}
  - name: scheduled_nulls
    doc: Names places in a page, from 0 on and ascending.
    fields:
      - {name: empty_keys, type: '[]u32', doc: 'The messages whose key is empty and not null.'}
      - {name: null_values, type: '[]u32', doc: 'The messages whose value is null.'}
      - {name: null_headers, type: '[]u32', doc: 'The headers whose value is null, counted through all messages.'}
