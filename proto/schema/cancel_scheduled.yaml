command: CANCEL_SCHEDULED
number: 80
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Cancels a topic's scheduled messages: all of them, one, or those with the given keys or IDs. It affects messages
  that were stored before the request and are not yet due. The broker responds when the cancellation is durable. It
  reports whether anything matched only for `one` and `deliver`. [DESCRIBE_SCHEDULED](describe_scheduled.md) explains schedule topics.
request:
  doc: Selects the messages to cancel. Either set `all`, `one` or `deliver`, or list 1 to 1,000 keys and IDs that total at most 64 KiB.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the schedule topic, from METADATA.'}
    - {name: matches, type: '[]scheduled_match', doc: 'The keys and IDs to cancel.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 0, name: all, type: bool, doc: 'Cancel every scheduled message. Recurring schedules are not affected. `matches` must be empty.'}
    - {tag: 1, name: deliver, type: early_delivery, doc: 'Deliver one message now instead of at its due time. `matches` must be empty.'}
    - {tag: 2, name: one, type: early_delivery, doc: 'Cancel only this message. `matches` must be empty, so a broker before 0.10 returns INVALID_REQUEST.'}
response:
  doc: Confirms that the cancellation is durable.
  fields: []
  tagged:
    - {tag: 0, name: delivered, type: bool, doc: 'For `deliver`, true if the message was found and is now on its way to the topic.'}
    - {tag: 1, name: canceled, type: bool, doc: 'For `one`, true if this request canceled the message. False if it was already due, delivered or canceled.'}
structs:
  - name: early_delivery
    doc: The message to deliver now or to cancel. If several pending messages have its key or ID and its due time, the request fails with INVALID_REQUEST.
    fields:
      - {name: message, type: scheduled_match, doc: 'The message''s key or ID.'}
      - {name: due_ms, type: i64, doc: 'Its due time, from DESCRIBE_SCHEDULED. This keeps a retried request from affecting a newer message with the same key.'}
  - name: scheduled_match
    doc: A key or an ID.
    fields:
      - {name: by_id, type: bool, doc: 'True to match the mq-id header, false to match the key.'}
      - {name: value, type: bytes, doc: 'The key or ID. It can be empty only to deliver or cancel one message that has neither.'}
