command: LIST_GROUPS
number: 26
version: 1
answered: true
errors: [INVALID_REQUEST, PARTITION_UNAVAILABLE, TIMED_OUT]
doc: |-
  Lists the groups that this broker coordinates. Results are paginated in no particular order.
enums:
  - name: group_state
    type: u8
    doc: The state of a group.
    values:
      - {name: empty, value: 0, doc: 'The group has no members. Its committed offsets are kept.'}
      - {name: settled, value: 1, doc: 'The group is stable: no partition is waiting to move to another member.'}
      - {name: moving, value: 2, doc: 'The group is rebalancing.'}
request:
  doc: Selects a page.
  fields:
    - {name: cursor, type: bytes, doc: 'The cursor from the previous page, or empty for the first page.'}
    - {name: page_groups_max, type: u32, doc: 'Maximum groups per page. 0 uses the broker''s default.'}
response:
  doc: Carries a page of groups.
  fields:
    - {name: groups, type: '[]listed_group', doc: 'The groups.'}
    - {name: cursor, type: bytes, doc: 'The cursor for the next page, or empty on the last page.'}
  tagged:
    - {tag: 0, name: coverage, type: coverage, doc: 'The partitions of `__groups` whose last group is on this page.'}
structs:
  - name: listed_group
    doc: A summary of a group.
    fields:
      - {name: group, type: string, doc: 'The group name.'}
      - {name: kind, type: group_kind, doc: '0 stream (consumer group), 1 queue (queue group).'}
      - {name: state, type: group_state, doc: '0 empty, 1 settled (stable), 2 moving (rebalancing).'}
      - {name: epoch, type: i64, doc: 'The group epoch.'}
      - {name: members, type: u32, doc: 'Number of members.'}
