command: DESCRIBE_GROUP
number: 27
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_GROUP, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT]
doc: |-
  Lists a group's members and their assignments. Use FETCH_OFFSETS for its offsets.
request:
  doc: Names the group.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
  tagged:
    - {tag: 0, name: check_topics, type: '[]topic_id', doc: 'The topics to check for `unused_topics`. The broker checks the first 1,000.'}
response:
  doc: Describes the group.
  fields:
    - {name: kind, type: group_kind, doc: '0 stream (consumer group), 1 queue (queue group).'}
    - {name: state, type: group_state, doc: '0 empty, 1 settled (stable), 2 moving (rebalancing).'}
    - {name: epoch, type: i64, doc: 'The group epoch.'}
    - {name: empty_since_ms, type: i64, doc: 'When the group became empty, in Unix milliseconds, or -1 if it has members.'}
    - {name: members, type: '[]group_member', doc: 'The members, sorted by ID.'}
  tagged:
    - {tag: 0, name: unused_topics, type: '[]topic_id', doc: 'The topics in `check_topics` that are known to have none of the group''s offsets or job states. A client that collects those can skip these topics while they are unavailable.'}
structs:
  - name: group_member
    doc: A group member and its assignment.
    fields:
      - {name: member_id, type: string, doc: 'As sent in JOIN_GROUP.'}
      - {name: instance_id, type: string, doc: 'As sent in JOIN_GROUP. May be empty.'}
      - {name: client_name, type: string, doc: 'As sent in JOIN_GROUP.'}
      - {name: host, type: string, doc: 'The address that the member joined from.'}
      - {name: member_epoch, type: i64, doc: 'The member epoch.'}
      - {name: session_timeout_ms, type: u32, doc: 'As sent in JOIN_GROUP.'}
      - {name: rebalance_timeout_ms, type: u32, doc: 'As sent in JOIN_GROUP.'}
      - {name: heard_ms, type: i64, doc: 'Milliseconds since the member''s last contact.'}
      - {name: assignment, type: group_assignment, doc: 'The partitions that the member may read.'}
      - {name: leaving, type: '[]assigned_topic', doc: 'Revoked partitions that the member has not given up yet.'}
