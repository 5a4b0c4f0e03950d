command: ALTER_TOPIC
number: 7
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION_COUNT, INVALID_CONFIG, INVALID_REQUEST, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes a topic's settings or adds partitions. All changes of one request take effect together or not at all. Adding
  partitions moves keys to other partitions; existing records stay where they are. It moves ids too, so a topic with a
  `dedup.window.ms` of its own above 0 answers INVALID_PARTITION_COUNT unless the request sets or unsets that key.
request:
  doc: Names the topic and the changes.
  fields:
    - {name: name, type: string, doc: 'The topic''s name; empty when the id is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic''s id; zeros when the name is given. Exactly one of the two is given.'}
    - {name: set, type: '[]topic_config', doc: 'Settings to change. A key given twice, also once here and once in unset, is INVALID_CONFIG.'}
    - {name: unset, type: '[]string', doc: 'Keys that go back to the broker''s default.'}
    - {name: validate_only, type: bool, doc: 'Check everything, change nothing.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait for the change; 0 takes the broker''s default.'}
  tagged:
    - {tag: 0, name: partitions, type: u32, doc: 'The new number of partitions, more than now; absent or 0 leaves it. Fewer is INVALID_PARTITION_COUNT.'}
response:
  doc: Says what the topic has now.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
    - {name: partitions, type: u32, doc: 'Number of partitions after the change.'}
