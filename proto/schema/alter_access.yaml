command: ALTER_ACCESS
number: 60
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, STALE_EPOCH, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Changes users, passwords, roles, grants and quotas. The changes are applied atomically and in order, and are durable
  when the response arrives. A principal's name starts with its kind: user:NAME, cert:NAME, token:NAME, group:NAME (a
  group of users named in a token) or role:NAME. A user or role must be created before other changes can refer to it.
  Principals of the other kinds are created on first use.
enums:
  - name: access_op
    type: u8
    doc: The operation that a change applies to its principal.
    values:
      - {name: create, value: 0, doc: 'Creates a user or a role.'}
      - {name: delete, value: 1, doc: 'Deletes the principal with its passwords, grants, allow ACLs and quota. A deleted role is unassigned everywhere.'}
      - {name: disable, value: 2, doc: 'Closes the principal''s connections and rejects its authentication.'}
      - {name: enable, value: 3, doc: 'Reverses disable.'}
      - {name: set_secret, value: 4, doc: 'Sets a user''s password. The old password stays valid for keep_old_ms. To use keep_old_ms, give both passwords the same salt.'}
      - {name: drop_old_secret, value: 5, doc: 'Revokes the older of two passwords immediately.'}
      - {name: grant, value: 6, doc: 'Adds a grant if it does not exist.'}
      - {name: revoke, value: 7, doc: 'Removes the exact grant and equivalent ACLs.'}
      - {name: assign, value: 8, doc: 'Assigns a role.'}
      - {name: unassign, value: 9, doc: 'Unassigns a role.'}
      - {name: set_quota, value: 10, doc: 'Replaces the quota, but keeps its transactional_ids if that field is 0, so that older clients don''t erase it. To set the default quota, use the principal name `default`.'}
      - {name: set_verifier, value: 11, doc: 'Sets a user''s password for one SCRAM mechanism. If an old password is still valid because of keep_old_ms, it is revoked. To remove a mechanism, send a verifier with only `mechanism` set.'}
      - {name: set_transaction_quota, value: 12, doc: 'Sets only the quota''s transactional_ids. 0 removes that limit.'}
      - {name: add_acl, value: 13, doc: 'Stores an ACL if it does not exist. The change''s principal must be empty, because the ACL has its own.'}
      - {name: remove_acl, value: 14, doc: 'Removes the ACL that matches exactly, if there is one. The change''s principal must be empty.'}
      - {name: set_produce_quota, value: 15, doc: 'Sets only the quota''s produce_bytes. 0 removes that limit.'}
      - {name: set_fetch_quota, value: 16, doc: 'Sets only the quota''s fetch_bytes. 0 removes that limit.'}
  - name: resource
    type: u8
    doc: The type of resource that a permission applies to.
    values:
      - {name: topic, value: 0, doc: 'Topics.'}
      - {name: group, value: 1, doc: 'Consumer groups and queue groups.'}
      - {name: cluster, value: 2, doc: 'The cluster, which has no name.'}
      - {name: transaction, value: 3, doc: 'Transactional IDs.'}
  - name: right
    type: u8
    doc: A permission.
    values:
      - {name: none, value: 0, doc: 'No permission. It cannot be granted.'}
      - {name: see, value: 1, doc: 'View the name, settings, offsets and sizes of a topic or group, or the state of a transactional ID. Any other permission on that resource implies this one.'}
      - {name: produce, value: 2, doc: 'Append to a topic. Use a transactional ID.'}
      - {name: consume, value: 3, doc: 'Read the records of a topic.'}
      - {name: manage, value: 4, doc: 'Create, alter, trim and delete a topic. Reset and delete a group. Abort a transaction. On the cluster, change nodes and close connections.'}
      - {name: join, value: 5, doc: 'Join a group and use its offsets and leases.'}
      - {name: operate, value: 6, doc: 'On the cluster: view all topics, groups, brokers and metrics, but no records.'}
      - {name: secure, value: 7, doc: 'On the cluster: manage users, grants and quotas.'}
  - name: acl_resource
    type: u8
    doc: The type of resource that an ACL applies to. The numbers are Kafka's.
    values:
      - {name: unknown, value: 0, doc: 'Not valid in an ACL.'}
      - {name: topic, value: 2, doc: 'Topics.'}
      - {name: group, value: 3, doc: 'Consumer groups and queue groups.'}
      - {name: cluster, value: 4, doc: 'The cluster, whose name is kafka-cluster.'}
      - {name: transactional_id, value: 5, doc: 'Transactional IDs.'}
      - {name: delegation_token, value: 6, doc: 'Delegation tokens. Such an ACL has no effect.'}
      - {name: user, value: 7, doc: 'The owners of delegation tokens. Such an ACL has no effect.'}
  - name: acl_operation
    type: u8
    doc: The operation that an ACL allows or denies. The numbers are Kafka's.
    values:
      - {name: unknown, value: 0, doc: 'Not valid in an ACL.'}
      - {name: all, value: 2, doc: 'Every operation.'}
      - {name: read, value: 3, doc: 'Consume from a topic, or join a group.'}
      - {name: write, value: 4, doc: 'Produce to a topic, or use a transactional ID.'}
      - {name: create, value: 5, doc: 'Create a topic.'}
      - {name: delete, value: 6, doc: 'Delete a topic, its records or a group.'}
      - {name: alter, value: 7, doc: 'Add partitions. On the cluster, manage users, ACLs and nodes.'}
      - {name: describe, value: 8, doc: 'View a resource.'}
      - {name: cluster_action, value: 9, doc: 'Act as a Kafka broker.'}
      - {name: describe_configs, value: 10, doc: 'View settings.'}
      - {name: alter_configs, value: 11, doc: 'Change settings.'}
      - {name: idempotent_write, value: 12, doc: 'Get a producer ID.'}
      - {name: create_tokens, value: 13, doc: 'Create delegation tokens. It has no effect.'}
      - {name: describe_tokens, value: 14, doc: 'View delegation tokens. It has no effect.'}
      - {name: two_phase_commit, value: 15, doc: 'Use two-phase commit. It has no effect.'}
request:
  doc: Lists the changes.
  fields:
    - {name: changes, type: '[]access_change', doc: '1 to 1,000 changes.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 7, name: metadata_epoch, type: u64, doc: 'The newest metadata epoch that the client has seen. If another request has changed one of the principals since then, the request fails with STALE_EPOCH. See "Delayed admin requests" in errors.md.'}
response:
  doc: Confirms that all changes were applied.
  fields:
    - {name: first_user, type: bool, doc: 'True if the request created the first user. Brokers with security.login=auto now require authentication.'}
structs:
  - name: access_change
    doc: One change to a principal.
    fields:
      - {name: op, type: access_op, doc: 'The operation.'}
      - {name: principal, type: string, doc: 'The principal to change.'}
    tagged:
      - {tag: 0, name: grant, type: access_grant, doc: 'For grant and revoke.'}
      - {tag: 1, name: role, type: string, doc: 'For assign and unassign, as role:NAME.'}
      - {tag: 2, name: secret, type: access_secret, doc: 'For set_secret.'}
      - {tag: 3, name: keep_old_ms, type: u64, doc: 'For set_secret: how long the old password stays valid. At most one year.'}
      - {tag: 4, name: quota, type: access_quota, doc: 'For the operations that set a quota.'}
      - {tag: 5, name: verifier, type: access_verifier, doc: 'For set_verifier.'}
      - {tag: 6, name: acl, type: access_acl, doc: 'For add_acl and remove_acl.'}
  - name: access_acl
    doc: An access control entry, as in Kafka. It is stored as given.
    fields:
      - {name: principal, type: string, doc: 'In Kafka''s spelling, such as User:alice, `User:*` or User:CN=shop,O=Example.'}
      - {name: host, type: string, doc: 'The client''s IP address, or `*` for any.'}
      - {name: resource, type: acl_resource, doc: 'The resource type.'}
      - {name: name, type: string, doc: 'The resource''s name, or `*` for any.'}
      - {name: prefix, type: bool, doc: 'True if name is a prefix.'}
      - {name: operation, type: acl_operation, doc: 'The operation.'}
      - {name: deny, type: bool, doc: 'True to deny the operation, which overrides grants and other ACLs.'}
  - name: access_grant
    doc: A permission on one name, or on all names with a prefix.
    fields:
      - {name: right, type: right, doc: 'The permission.'}
      - {name: resource, type: resource, doc: 'The resource type.'}
      - {name: name, type: string, doc: 'The topic or group name. Empty for the cluster.'}
      - {name: prefix, type: bool, doc: 'True if name is a prefix.'}
    tagged:
      - {tag: 0, name: granted_by, type: string, doc: 'The principal that granted it. Set by the broker.'}
      - {tag: 1, name: granted_ms, type: u64, doc: 'When it was granted, in Unix milliseconds. Set by the broker.'}
  - name: access_secret
    doc: The SCRAM-SHA-256 verifier of a password, with 4,096 iterations. The password itself is never sent.
    fields:
      - {name: salt, type: bytes, doc: '16 bytes. Empty if all of the password''s verifiers are in `verifiers`.'}
      - {name: stored_key, type: bytes, doc: '32 bytes. Empty in responses.'}
      - {name: server_key, type: bytes, doc: '32 bytes. Empty in responses.'}
    tagged:
      - {tag: 0, name: created_ms, type: u64, doc: 'Creation time in Unix milliseconds. Set by the broker.'}
      - {tag: 1, name: expires_ms, type: u64, doc: 'When a replaced password expires. Set by the broker.'}
      - {tag: 2, name: verifiers, type: '[]access_verifier', doc: 'Verifiers that use a different mechanism, salt length or iteration count.'}
  - name: access_verifier
    doc: The verifier of a password for one SCRAM mechanism.
    fields:
      - {name: mechanism, type: string, doc: 'SCRAM-SHA-256 or SCRAM-SHA-512.'}
      - {name: iterations, type: u32, doc: '4,096 to 16,384.'}
      - {name: salt, type: bytes, doc: '1 to 256 bytes.'}
      - {name: stored_key, type: bytes, doc: 'As long as the mechanism''s hash. Empty in responses.'}
      - {name: server_key, type: bytes, doc: 'As long as the mechanism''s hash. Empty in responses.'}
  - name: access_quota
    doc: The limits of a principal. A field that is 0 takes the highest value among its roles and groups, or else the default quota's, unless it has the `secure` permission. If all are 0, there is no limit.
    fields:
      - {name: produce_bytes, type: u64, doc: 'Batch bytes produced per second on each broker. At least 1,024.'}
      - {name: fetch_bytes, type: u64, doc: 'Batch bytes consumed per second on each broker. At least 1,024.'}
      - {name: connections, type: u32, doc: 'Concurrent connections to each broker.'}
    tagged:
      - {tag: 0, name: topics, type: u32, doc: 'Maximum number of topics that the principal can manage, across the cluster.'}
      - {tag: 1, name: partitions, type: u32, doc: 'Maximum total number of partitions in those topics.'}
      - {tag: 2, name: groups, type: u32, doc: 'Maximum number of groups that the principal can join or manage, across the cluster.'}
      - {tag: 3, name: transactional_ids, type: u32, doc: 'Maximum number of transactional IDs that the principal can have, across the cluster. Each of the 16 coordinators allows a sixteenth, rounded up.'}
