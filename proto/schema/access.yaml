# Which rights each command needs: on the topics that it names, on its group, on the cluster. The broker, its tests
# and docs/protocol/rights.md read this table. A command needs a row.
#   open: served before a login.  login: needs a login and no right.
#   managers: manage on the group with see on the topic does as well.
access:
  - {command: HELLO, open: true}
  - {command: AUTH, open: true}
  - {command: PING, open: true}
  - {command: CREDIT, login: true}
  - {command: METADATA, topic: see, doc: 'Other topics are left out. With topics.auto-create a topic is made for who may manage it.'}
  - {command: CREATE_TOPIC, topic: manage, doc: 'Also produce on a dead.letter.topic that it names.'}
  - {command: ALTER_TOPIC, topic: manage, doc: 'Also produce on a dead.letter.topic that it names.'}
  - {command: DELETE_TOPIC, topic: manage}
  - {command: DELETE_RECORDS, topic: manage}
  - {command: VERIFY_TOPIC, topic: manage}
  - {command: DESCRIBE_TOPIC, topic: see}
  - {command: LIST_OFFSETS, topic: see}
  - {command: INIT_PRODUCER, login: true, doc: 'A missing right is told by PRODUCE, which names the topic.'}
  - {command: PRODUCE, topic: produce}
  - {command: CANCEL_SCHEDULED, topic: produce}
  - {command: DESCRIBE_SCHEDULED, topic: see, doc: 'With a messages_max it needs consume.'}
  - {command: ALTER_SCHEDULE, topic: manage, doc: 'Also produce, to set one.'}
  - {command: FETCH, topic: consume}
  - {command: SUBSCRIBE, topic: consume}
  - {command: JOIN_GROUP, group: join, topic: consume, doc: 'A pattern needs consume on a prefix of the literal text that it begins with.'}
  - {command: HEARTBEAT, group: join}
  - {command: LEAVE_GROUP, group: join}
  - {command: COMMIT_OFFSET, group: join, topic: consume, managers: true}
  - {command: FETCH_OFFSETS, group: see, topic: see, doc: 'With an owner_epoch it needs what COMMIT_OFFSET needs.'}
  - {command: LEASE, group: join, topic: consume}
  - {command: SETTLE, group: join, topic: consume, managers: true}
  - {command: LIST_GROUPS, group: see, doc: 'Other groups are left out.'}
  - {command: DESCRIBE_GROUP, group: see, doc: 'Topics that the caller may not see are left out.'}
  - {command: DESCRIBE_QUEUE, group: see, topic: see}
  - {command: DESCRIBE_QUEUE_CONFIG, group: see, doc: 'Other groups are left out of the list.'}
  - {command: ALTER_QUEUE, group: manage}
  - {command: FENCE_GROUP, group: manage}
  - {command: DELETE_GROUP, group: manage}
  - {command: ALTER_ACCESS, cluster: secure}
  - {command: DESCRIBE_ACCESS, login: true, doc: 'Other principals than the caller''s own need secure.'}
  - {command: DESCRIBE_BROKER, cluster: operate}
  - {command: CLOSE_CONNECTION, cluster: manage}
  - {command: DESCRIBE_CLUSTER, cluster: operate}
  - {command: DESCRIBE_REPLICAS, cluster: operate}
  - {command: ALTER_CLUSTER, cluster: manage}
