command: ALTER_REMOTE
number: 18
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Starts an operation on the tiered partitions that this broker leads. The client sends it to every broker. The broker
  responds once the operation has started, and DESCRIBE_REMOTE reports its progress. Repeating a running operation has
  no effect.
enums:
  - name: remote_action
    type: u8
    doc: The operation that ALTER_REMOTE starts.
    values:
      - {name: flush, value: 0, doc: 'Upload a restore point now. It is done when `restore_point_index` has reached the `index` in the response.'}
      - {name: verify, value: 1, doc: 'Check that every object is in the bucket, and delete the objects that are no longer needed. It is done when `verifying` is false.'}
      - {name: resume, value: 2, doc: 'Delete the keys that have fenced the topic''s partitions, and upload again. Without a topic, it resumes a fenced cluster, and only one broker needs to accept it.'}
request:
  doc: Describes the operation.
  fields:
    - {name: action, type: remote_action, doc: 'The operation.'}
    - {name: topic, type: string, doc: 'The topic name. If empty, flush and verify apply to a page of all tiered topics.'}
    - {name: after_topic, type: string, doc: 'For all topics, `next_topic` from the previous page, or empty for the first page.'}
response:
  doc: Describes the partitions just after the operation started. It is empty for a resumed cluster.
  fields:
    - {name: topics, type: '[]remote_topic', doc: 'The topics, sorted by name.'}
    - {name: next_topic, type: string, doc: 'The `after_topic` of the next page, or empty if this page is the last.'}
