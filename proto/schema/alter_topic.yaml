command: ALTER_TOPIC
number: 7
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION_COUNT, INVALID_CONFIG, UNCONFIRMED_DATA_LOSS, INVALID_REQUEST, STALE_EPOCH, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes a topic's settings or adds partitions. The changes are atomic. Adding partitions maps keys to different
  partitions, but existing records are not moved.

  A change that would lose or reorder stored messages fails with UNCONFIRMED_DATA_LOSS, unless the request has
  `allow_data_loss`. That also applies to `validate_only`.

  Adding partitions also maps deduplication IDs to different partitions, so duplicates could get through. While the topic
  remembers IDs, adding partitions therefore needs `allow_data_loss` too.
request:
  doc: Names the topic and the changes.
  fields:
    - {name: name, type: string, doc: 'The topic name, or empty if the ID is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID, or zeros if the name is given. Give exactly one of the two.'}
    - {name: set, type: '[]topic_config', doc: 'Settings to change. A key that appears twice, in set or unset, returns INVALID_CONFIG.'}
    - {name: unset, type: '[]string', doc: 'Keys to reset to the broker''s defaults.'}
    - {name: validate_only, type: bool, doc: 'Validate the request without changing anything.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 0, name: partitions, type: u32, doc: 'The new, higher partition count. Absent or 0 keeps the current count. A lower count returns INVALID_PARTITION_COUNT.'}
    - {tag: 7, name: metadata_epoch, type: u64, doc: 'The newest metadata epoch that the client has seen. If another request has changed the topic since then, the request fails with STALE_EPOCH. See "Delayed admin requests" in errors.md.'}
    - {tag: 8, name: allow_data_loss, type: bool, doc: 'Make the change even if it loses or reorders messages.'}
    - {tag: 9, name: count_only, type: bool, doc: 'Only count the messages that the change would lose or reorder, and return them in `data_loss`. It needs `validate_only`, and the `see` permission is enough.'}
response:
  doc: Describes the topic after the change.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partitions, type: u32, doc: 'Number of partitions after the change.'}
  tagged:
    - {tag: 0, name: counted, type: bool, doc: 'True if the request had `count_only`. Brokers before release 0.10 never set it.'}
    - {tag: 1, name: data_loss, type: string, doc: 'With `count_only`, the text with which the change would be refused. Absent if it would not be.'}
