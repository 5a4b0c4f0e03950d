command: CREATE_TOPIC
number: 5
version: 1
answered: true
errors: [TOPIC_EXISTS, INVALID_NAME, INVALID_PARTITION_COUNT, INVALID_REPLICATION_FACTOR, INVALID_CONFIG, INVALID_REQUEST, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Creates a topic. When the response arrives, the topic is durable and its partitions accept records. An existing name
  returns TOPIC_EXISTS.
request:
  doc: Describes the topic to create.
  fields:
    - {name: name, type: string, doc: '1 to 249 characters from a-z, A-Z, 0-9, ".", "_" and "-", but not "." or "..". The prefixes "__pulsemq", "__groups", "__consumer_offsets" and "__transaction_state" are reserved.'}
    - {name: partitions, type: u32, doc: 'Number of partitions. 0 uses the broker''s default.'}
    - {name: replicas, type: u16, doc: 'Replication factor. A value above the number of brokers returns INVALID_REPLICATION_FACTOR. 0 uses the broker''s default, which is accepted even if there are fewer brokers.'}
    - {name: configs, type: '[]topic_config', doc: 'Settings that override the defaults. A duplicate key returns INVALID_CONFIG.'}
    - {name: validate_only, type: bool, doc: 'Validate the request without creating the topic. The returned ID is all zeros.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait until the topic is ready. 0 uses the broker''s default. The topic may still be created after TIMED_OUT.'}
response:
  doc: Describes the new topic.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partitions, type: u32, doc: 'Number of partitions.'}
    - {name: replicas, type: u16, doc: 'The replication factor.'}
