command: ALTER_QUEUE
number: 88
version: 1
answered: true
errors: [INVALID_NAME, INVALID_CONFIG, INVALID_REQUEST, GROUP_FULL, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes the settings of a queue group: order by key, limits, pause, circuit breaker. DESCRIBE_QUEUE_CONFIG lists the keys. All
  changes of one request take effect together or not at all, for every delivery that begins after the answer. Settings belong
  to the name: they can be given before the group has had a member, and stay when it is deleted. The broker enforces them;
  members need not know of them. Needs feature level 3.
request:
  doc: Names the group and the changes.
  fields:
    - {name: group, type: string, doc: 'The group''s name.'}
    - {name: set, type: '[]topic_config', doc: 'Settings to change. A key given twice, also once here and once in unset, is INVALID_CONFIG.'}
    - {name: unset, type: '[]string', doc: 'Keys that go back to their default.'}
    - {name: validate_only, type: bool, doc: 'Check everything, change nothing.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait for the change; 0 takes the broker''s default.'}
response:
  doc: Says that the change is durable.
  fields: []
