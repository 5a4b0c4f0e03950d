command: DELETE_OFFSETS
number: 94
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_GROUP, UNKNOWN_TOPIC, GROUP_NOT_EMPTY, STALE_EPOCH, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Deletes a group's committed offsets in one topic. For a queue group, it also deletes the states of the topic's jobs,
  including dead jobs. The group may have members, but GROUP_NOT_EMPTY is returned if one subscribes to the topic. After an
  error, some partitions may have been changed, and the request can be repeated.
request:
  doc: Names the group and the topic.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
response:
  doc: Confirms the deletion.
  fields:
    - {name: partitions, type: u32, doc: 'The number of partitions in the topic.'}
