command: HEARTBEAT
number: 21
version: 1
answered: true
errors: [UNKNOWN_GROUP, UNKNOWN_MEMBER, STALE_EPOCH, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Keeps a member in its group and waits for the member's next assignment. The broker responds as soon as the member's
  assignment differs from the version in `applied`, or when the wait ends. A member must either keep one HEARTBEAT in
  flight at all times, or send the next HEARTBEAT within a third of its session timeout.

  To apply an assignment, the member stops reading the partitions that are no longer assigned to it and commits their
  offsets. Only then does it send the assignment's version in `applied`, which lets the coordinator reassign those
  partitions. The member may read a new partition once FETCH_OFFSETS with that partition's owner epoch has succeeded.
request:
  doc: Identifies the member and its applied assignment.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: member_id, type: string, doc: 'As in JOIN_GROUP.'}
    - {name: instance_id, type: string, doc: 'As in JOIN_GROUP. The broker returns STALE_EPOCH if another process has joined with this instance ID.'}
    - {name: member_epoch, type: i64, doc: 'From JOIN_GROUP. An older epoch returns STALE_EPOCH.'}
    - {name: applied, type: i64, doc: 'Version of the last applied assignment, or -1 if none.'}
    - {name: wait_ms, type: u32, doc: 'Milliseconds to wait for a new assignment, capped at a third of the session timeout.'}
response:
  doc: Carries the member's current assignment.
  fields:
    - {name: group_epoch, type: i64, doc: 'Increases with every rebalance.'}
  tagged:
    - {tag: 0, name: assignment, type: group_assignment, doc: 'The new assignment. Absent if the applied version is current.'}
