command: ALTER_ACCESS
number: 60
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Changes users, secrets, roles, grants and quotas. The changes are made in their order, all or none, and are durable
  when the answer arrives. A principal is written with its kind: user:NAME, cert:NAME, token:NAME, group:NAME (of a
  token) or role:NAME. Users and roles are created first; the other kinds exist as soon as something is said of them.
enums:
  - name: access_op
    type: u8
    doc: What a change does to its principal.
    values:
      - {name: create, value: 0, doc: 'Makes a user or a role.'}
      - {name: delete, value: 1, doc: 'Removes it with its secrets, grants and quota; a role is taken from all who have it.'}
      - {name: disable, value: 2, doc: 'Ends and refuses its logins.'}
      - {name: enable, value: 3, doc: 'Undoes disable.'}
      - {name: set_secret, value: 4, doc: 'Gives a user a new secret. The one before stays valid for keep_old_ms, for which both need the same salt.'}
      - {name: drop_old_secret, value: 5, doc: 'Ends the older of two secrets now.'}
      - {name: grant, value: 6, doc: 'Adds a grant, unless it is there.'}
      - {name: revoke, value: 7, doc: 'Removes a grant that is there in exactly this form.'}
      - {name: assign, value: 8, doc: 'Gives it a role.'}
      - {name: unassign, value: 9, doc: 'Takes a role from it.'}
      - {name: set_quota, value: 10, doc: 'Replaces its quota.'}
  - name: resource
    type: u8
    doc: What a right is given on.
    values:
      - {name: topic, value: 0, doc: 'Topics.'}
      - {name: group, value: 1, doc: 'Consumer groups and queue groups.'}
      - {name: cluster, value: 2, doc: 'The cluster, which has no name.'}
  - name: right
    type: u8
    doc: What a principal may do.
    values:
      - {name: none, value: 0, doc: 'Nothing; it cannot be granted.'}
      - {name: see, value: 1, doc: 'Names, settings, offsets and sizes of a topic or group. Every other right on it includes this one.'}
      - {name: produce, value: 2, doc: 'Append to a topic.'}
      - {name: consume, value: 3, doc: 'Read the records of a topic.'}
      - {name: manage, value: 4, doc: 'Create, alter, trim and delete a topic; seek and delete a group; change nodes and close connections of the cluster.'}
      - {name: join, value: 5, doc: 'Be a member of a group, with its offsets and leases.'}
      - {name: operate, value: 6, doc: 'On the cluster: see all topics, groups, brokers and metrics, and no records.'}
      - {name: secure, value: 7, doc: 'On the cluster: users, grants and quotas.'}
request:
  doc: Lists the changes.
  fields:
    - {name: changes, type: '[]access_change', doc: '1 to 1,000 changes.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait; 0 takes the broker''s default.'}
response:
  doc: Says that all were made.
  fields:
    - {name: first_user, type: bool, doc: 'They made the first user: brokers with security.login=auto require logins from now on.'}
structs:
  - name: access_change
    doc: One change.
    fields:
      - {name: op, type: access_op, doc: 'What is done.'}
      - {name: principal, type: string, doc: 'To whom.'}
    tagged:
      - {tag: 0, name: grant, type: access_grant, doc: 'Of grant and revoke.'}
      - {tag: 1, name: role, type: string, doc: 'Of assign and unassign: role:NAME.'}
      - {tag: 2, name: secret, type: access_secret, doc: 'Of set_secret.'}
      - {tag: 3, name: keep_old_ms, type: u64, doc: 'Of set_secret; at most a year.'}
      - {tag: 4, name: quota, type: access_quota, doc: 'Of set_quota.'}
  - name: access_grant
    doc: A right on a name, or on all names that begin with it.
    fields:
      - {name: right, type: right, doc: 'What may be done.'}
      - {name: resource, type: resource, doc: 'With what.'}
      - {name: name, type: string, doc: 'Of the topic or group; empty for the cluster.'}
      - {name: prefix, type: bool, doc: 'It holds for every name that begins with name.'}
    tagged:
      - {tag: 0, name: granted_by, type: string, doc: 'Set by the broker: who gave it.'}
      - {tag: 1, name: granted_ms, type: u64, doc: 'Set by the broker: when, in Unix milliseconds.'}
  - name: access_secret
    doc: The SCRAM-SHA-256 verifier of a secret, after 4,096 iterations. The secret itself is never sent.
    fields:
      - {name: salt, type: bytes, doc: '16 bytes.'}
      - {name: stored_key, type: bytes, doc: '32 bytes; empty in answers.'}
      - {name: server_key, type: bytes, doc: '32 bytes; empty in answers.'}
    tagged:
      - {tag: 0, name: created_ms, type: u64, doc: 'Set by the broker, in Unix milliseconds.'}
      - {tag: 1, name: expires_ms, type: u64, doc: 'Set by the broker: when a replaced secret ends.'}
  - name: access_quota
    doc: The most that a principal may use of each broker; 0 is no bound.
    fields:
      - {name: produce_bytes, type: u64, doc: 'Bytes of batches sent in a second; at least 1,024.'}
      - {name: fetch_bytes, type: u64, doc: 'Bytes of batches read in a second; at least 1,024.'}
      - {name: connections, type: u32, doc: 'Connections at one time.'}
