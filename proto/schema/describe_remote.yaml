command: DESCRIBE_REMOTE
number: 17
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Describes the tiered storage of the partitions that this broker leads. The client asks every broker and merges the
  responses. The broker answers from memory and sends no request to the bucket.
request:
  doc: Selects a topic or a page of topics.
  fields:
    - {name: topic, type: string, doc: 'The topic name, which also selects its schedule topic, or empty for all topics that are tiered or still have records in the bucket.'}
    - {name: after_topic, type: string, doc: 'For all topics, `next_topic` from the previous page, or empty for the first page.'}
response:
  doc: Carries the topics.
  fields:
    - {name: topics, type: '[]remote_topic', doc: 'The topics, sorted by name.'}
    - {name: next_topic, type: string, doc: 'The `after_topic` of the next page, or empty if this page is the last.'}
