command: LEAVE_GROUP
number: 22
version: 1
answered: true
errors: [UNKNOWN_GROUP, UNKNOWN_MEMBER, STALE_EPOCH, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Leaves a group. The member must first stop reading and commit its offsets, because its partitions are reassigned
  immediately.
request:
  doc: Identifies the member.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: member_id, type: string, doc: 'As in JOIN_GROUP.'}
    - {name: instance_id, type: string, doc: 'As in JOIN_GROUP.'}
    - {name: member_epoch, type: i64, doc: 'From JOIN_GROUP.'}
    - {name: returning, type: bool, doc: 'True for a static member that will return. It keeps its partitions until the session timeout. Ignored without an instance ID.'}
response:
  doc: Confirms that the member has left.
  fields:
    - {name: group_epoch, type: i64, doc: 'The group epoch after the member left.'}
