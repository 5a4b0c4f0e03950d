command: DELETE_TOPIC
number: 6
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, STALE_EPOCH, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Deletes a topic and its records, by name or ID. When the response arrives, the deletion is durable and the name can be
  reused. Disk space is freed shortly afterward. Deleting by ID never affects a newer topic with the same name.
request:
  doc: Names the topic.
  fields:
    - {name: name, type: string, doc: 'The topic name, or empty if the ID is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID, or zeros if the name is given. Give exactly one of the two.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 7, name: metadata_epoch, type: u64, doc: 'The newest metadata epoch that the client has seen. If another request has changed the topic since then, the request fails with STALE_EPOCH. See "Delayed admin requests" in errors.md.'}
response:
  doc: Identifies the deleted topic.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
