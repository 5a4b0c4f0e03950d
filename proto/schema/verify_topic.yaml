command: VERIFY_TOPIC
number: 16
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Starts verifying a topic's stored data on disk. The work takes priority over the broker's periodic verification and
  shares its I/O budget. The broker responds when the work is queued. DESCRIBE_TOPIC reports progress and any
  corruption. Repeating the request during a verification has no effect.
request:
  doc: Names the topic.
  fields:
    - {name: name, type: string, doc: 'The topic name, or empty if the ID is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID, or zeros if the name is given. Give exactly one of the two.'}
response:
  doc: Describes the data to be verified.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: name, type: string, doc: 'The topic name.'}
    - {name: partitions, type: '[]verify_partition', doc: 'The partitions, indexed by partition number.'}
structs:
  - name: verify_partition
    doc: A partition to be verified.
    fields:
      - {name: error, type: error, doc: 'The error, or code NONE if verification was queued.'}
      - {name: sealed_bytes, type: u64, doc: 'Bytes to be read.'}
