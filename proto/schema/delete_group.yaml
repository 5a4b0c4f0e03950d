command: DELETE_GROUP
number: 28
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_GROUP, GROUP_NOT_EMPTY, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Deletes a group that has no members, along with its committed offsets. A group also expires on its own once it has had
  no members and no commits for the time set by `offsets.retention`.
request:
  doc: Names the group.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
response:
  doc: Confirms the deletion.
  fields:
    - {name: epoch, type: i64, doc: 'The group''s last epoch.'}
