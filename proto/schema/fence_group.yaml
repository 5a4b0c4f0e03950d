command: FENCE_GROUP
number: 25
version: 1
answered: true
errors: [INVALID_NAME, GROUP_NOT_EMPTY, GROUP_FULL, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Returns a new epoch for resetting a group's offsets with COMMIT_OFFSET. The epoch is higher than any epoch that the
  group's members have had. The group is created if it does not exist.

  The group must be empty, unless you set `force` to remove its members. Once the new epoch has been used in a
  partition, that partition rejects commits that carry an older epoch.

  If members were removed, JOIN_GROUP returns PARTITION_UNAVAILABLE for the next 2 seconds, so that they cannot claim a
  partition before its offset is reset. Each seek restarts the 2 seconds, for up to 30 seconds in total.
request:
  doc: Names the group.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: force, type: bool, doc: 'Remove any members instead of returning GROUP_NOT_EMPTY.'}
response:
  doc: Carries the epoch.
  fields:
    - {name: epoch, type: i64, doc: 'The new epoch.'}
