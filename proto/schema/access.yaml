# Which rights each command needs: on the topics that it names, on its group, on the cluster. The broker, its tests
# and docs/protocol/rights.md read this table. A command needs a row.
#   open: served before a login.  login: needs a login and no right.
#   managers: manage on the group with see on the topic does as well.
access:
  - {command: HELLO, open: true}
  - {command: AUTH, open: true}
  - {command: PING, open: true}
  - {command: CREDIT, login: true}
  - {command: METADATA, topic: see, doc: 'Lists only the topics that the caller may `see`. With topics.auto-create, a missing topic is created if the caller has `manage` on it.'}
  - {command: CREATE_TOPIC, topic: manage, doc: 'If the request sets dead.letter.topic, it also needs `produce` on that topic.'}
  - {command: ALTER_TOPIC, topic: manage, doc: 'If the request sets dead.letter.topic, it also needs `produce` on that topic.'}
  - {command: DELETE_TOPIC, topic: manage}
  - {command: DELETE_RECORDS, topic: manage}
  - {command: VERIFY_TOPIC, topic: manage}
  - {command: DESCRIBE_TOPIC, topic: see}
  - {command: LIST_OFFSETS, topic: see}
  - {command: INIT_PRODUCER, login: true, doc: 'The request names no topic, so the permission is checked on PRODUCE.'}
  - {command: PRODUCE, topic: produce}
  - {command: CANCEL_SCHEDULED, topic: produce, doc: 'Setting `all` also needs `manage`.'}
  - {command: DESCRIBE_SCHEDULED, topic: see, doc: 'Listing the messages themselves (messages_max above 0) needs `consume`.'}
  - {command: ALTER_SCHEDULE, topic: manage, doc: 'Setting a schedule also needs `produce`.'}
  - {command: FETCH, topic: consume}
  - {command: SUBSCRIBE, topic: consume}
  - {command: JOIN_GROUP, group: join, topic: consume, doc: 'With a topic pattern, the caller needs `consume` on a prefix that covers every match. For example, the grant `orders.*` covers the pattern `orders\..*`.'}
  - {command: HEARTBEAT, group: join}
  - {command: LEAVE_GROUP, group: join}
  - {command: COMMIT_OFFSET, group: join, topic: consume, managers: true}
  - {command: FETCH_OFFSETS, group: see, topic: see, doc: 'With an owner_epoch, it needs the same permissions as COMMIT_OFFSET.'}
  - {command: LEASE, group: join, topic: consume}
  - {command: SETTLE, group: join, topic: consume, managers: true}
  - {command: LIST_GROUPS, group: see, doc: 'Lists only the groups that the caller may `see`.'}
  - {command: DESCRIBE_GROUP, group: see, doc: 'Lists only the topics that the caller may `see`.'}
  - {command: DESCRIBE_QUEUE, group: see, topic: see}
  - {command: DESCRIBE_QUEUE_CONFIG, group: see, doc: 'Lists only the groups that the caller may `see`.'}
  - {command: ALTER_QUEUE, group: manage}
  - {command: FENCE_GROUP, group: manage}
  - {command: DELETE_GROUP, group: manage}
  - {command: INIT_TRANSACTION, login: true, doc: 'It needs `produce` or `consume` on at least one topic. Only the caller can use the ID. Topics and groups need their usual permissions.'}
  - {command: END_TRANSACTION, login: true}
  - {command: DESCRIBE_TRANSACTIONS, login: true, doc: 'Shows only the transactional IDs that the caller may `see`.'}
  - {command: ABORT_TRANSACTION, login: true, doc: 'It needs `manage` on the transactional ID.'}
  - {command: ALTER_ACCESS, cluster: secure}
  - {command: DESCRIBE_ACCESS, login: true, doc: 'Listing principals other than the caller''s own needs `secure`.'}
  - {command: DESCRIBE_BROKER, cluster: operate}
  - {command: CLOSE_CONNECTION, cluster: manage}
  - {command: DESCRIBE_CLUSTER, cluster: operate}
  - {command: DESCRIBE_REPLICAS, cluster: operate}
  - {command: ALTER_CLUSTER, cluster: manage}
