command: JOIN_GROUP
number: 20
version: 1
answered: true
examples: The name zażółć shows how non-ASCII text is encoded. CREATE_TOPIC would reject it.
errors: [INVALID_NAME, INVALID_REQUEST, INVALID_TIMEOUT, GROUP_KIND_MISMATCH, GROUP_FULL, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Joins a consumer group or queue group. Send it to the group's coordinator. To find the coordinator, request METADATA
  for the topic `__groups` by name. Use the group name as a key to [select a partition](partitioner.md) of that topic.
  That partition's leader is the coordinator. `__groups` does not exist until the first group is created, and until then
  any broker accepts JOIN_GROUP.

  To change its topics, a member sends the command again with the same member ID. An identical request has no effect. A
  member that joins with another member's instance ID replaces that member and inherits its partitions.
enums:
  - name: group_kind
    type: u8
    doc: The way that a group's members share partitions.
    values:
      - {name: stream, value: 0, doc: 'A consumer group. Each partition has one owner, which commits its offset.'}
      - {name: queue, value: 1, doc: 'A queue group. Members share partitions, and each record is leased to one member and settled individually.'}
request:
  doc: Identifies the member and its topics.
  fields:
    - {name: group, type: string, doc: 'The group name: 1 to 255 bytes of UTF-8 without control characters.'}
    - {name: kind, type: group_kind, doc: '0 stream, 1 queue. Returns GROUP_KIND_MISMATCH if the group exists with the other kind.'}
    - {name: member_id, type: string, doc: 'A unique ID of 1 to 64 bytes chosen by the client, such as 128 random bits in hex. Use a new ID for each rejoin. Keep the same ID when retrying a request that got no response, because the broker may have processed it.'}
    - {name: instance_id, type: string, doc: 'A static member''s name, stable across restarts, or empty. At most 255 bytes. A member that rejoins with the same instance ID within the session timeout gets the same partitions without a rebalance.'}
    - {name: client_name, type: string, doc: 'A display name, such as a host name. 0 to 255 bytes.'}
    - {name: session_timeout_ms, type: u32, doc: 'The member is removed after this long without contact. Values outside 500 to 1800000 return INVALID_TIMEOUT.'}
    - {name: rebalance_timeout_ms, type: u32, doc: 'The member is removed if it takes longer than this to give up revoked partitions. 0, or a value outside the broker''s range, returns INVALID_TIMEOUT.'}
    - {name: topics, type: '[]string', doc: 'Up to 10,000 topics to read. A topic that does not exist yet is picked up when it is created.'}
    - {name: pattern, type: string, doc: 'An RE2 regular expression that must match the whole topic name, or empty. At most 255 bytes. Matching topics that are created later are picked up. The dead-letter topic of a matching topic is skipped unless it is in `topics`. So is that of a queue group, if it is this group''s or if the pattern also matches an ordinary topic.'}
response:
  doc: Carries the member's epoch and assignment.
  fields:
    - {name: member_epoch, type: i64, doc: 'Identifies this membership in HEARTBEAT and LEAVE_GROUP.'}
    - {name: group_epoch, type: i64, doc: 'Increases with every rebalance.'}
    - {name: assignment, type: group_assignment, doc: 'The assigned partitions.'}
