command: ALTER_QUEUE
number: 88
version: 1
answered: true
errors: [INVALID_NAME, INVALID_CONFIG, UNCONFIRMED_DATA_LOSS, INVALID_REQUEST, GROUP_FULL, STALE_EPOCH, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes the settings of a queue group: its limits, its circuit breaker, its retry policy, whether it orders by key,
  and whether it is paused. DESCRIBE_QUEUE_CONFIG lists the names of the settings. The changes are atomic and apply to every delivery that
  starts after the response. Settings belong to the group name, so they can be set before the group has members and they
  survive its deletion. The broker enforces them without help from clients.

  A change that would skip, fail or reorder the group's jobs fails with UNCONFIRMED_DATA_LOSS, unless the request has
  `allow_data_loss`. That also applies to `validate_only`.

  The group's `dead.letter.topic` can be a mirror only if `set` also has `mirror=true`, which is not stored.
request:
  doc: Names the group and the changes.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: set, type: '[]topic_config', doc: 'Settings to change. A key that appears twice, in set or unset, returns INVALID_CONFIG.'}
    - {name: unset, type: '[]string', doc: 'Keys to reset to their defaults.'}
    - {name: validate_only, type: bool, doc: 'Validate the request without changing anything.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 7, name: metadata_epoch, type: u64, doc: 'The newest metadata epoch that the client has seen. If another request has changed the group''s settings since then, the request fails with STALE_EPOCH. See "Delayed admin requests" in errors.md.'}
    - {tag: 8, name: allow_data_loss, type: bool, doc: 'Make the change even if it loses or reorders messages.'}
    - {tag: 9, name: count_only, type: bool, doc: 'Only count the messages that the change would lose or reorder, and return them in `data_loss`. It needs `validate_only`, and the `see` permission is enough.'}
response:
  doc: Confirms that the change is durable.
  fields: []
  tagged:
    - {tag: 0, name: counted, type: bool, doc: 'True if the request had `count_only`. Brokers before release 0.10 never set it.'}
    - {tag: 1, name: data_loss, type: string, doc: 'With `count_only`, the text with which the change would be refused. Absent if it would not be.'}
