command: HELLO
number: 0
version: 1
answered: true
doc: |-
  Opens a connection. HELLO must be the client's first frame: any other first command returns HANDSHAKE_REQUIRED. The
  layouts of the request and response never change, except that tagged fields may be added. The broker ignores the
  version in the frame header, and responds even if it has no command versions in common with the client. The client
  compares the broker's versions with its own and decides whether to continue. A repeated HELLO gets a response and has
  no other effect.
request:
  doc: Introduces the client.
  fields:
    - {name: magic, type: u32, doc: 'The protocol marker 0x504D5131 ("PMQ1" in ASCII). Any other value returns MALFORMED_REQUEST and closes the connection.'}
    - {name: client_name, type: string, doc: 'The client''s name for logs and metrics, such as "pulsemq-go". 0 to 255 bytes.'}
    - {name: client_version, type: string, doc: 'The client''s version for logs. 0 to 255 bytes.'}
  tagged:
    - {tag: 0, name: commands, type: '[]command_range', doc: 'The command versions that the client supports. Optional.'}
    - {tag: 1, name: allow_stale, type: bool, doc: 'True to get listings that the controller has not confirmed, in order to inspect a node that is cut off. See METADATA.'}
response:
  doc: Introduces the broker and its limits.
  fields:
    - {name: magic, type: u32, doc: 'The protocol marker 0x504D5131.'}
    - {name: cluster_id, type: string, doc: 'The cluster ID. Brokers with different cluster IDs belong to different clusters.'}
    - {name: node_id, type: u32, doc: 'This broker''s node ID. Node IDs start at 1, and 0 always means no node.'}
    - {name: broker_version, type: string, doc: 'The broker''s release, for display and logs. To detect capabilities, use `commands` and `features`.'}
    - {name: commands, type: '[]command_range', doc: 'Every supported command with its version range.'}
    - {name: features, type: '[]string', doc: 'Capabilities beyond the command list. "attributes" means support for message attributes, "many-subscriptions" that every consumer may wait in a subscription, and "decline" that SETTLE accepts that outcome. Ignore unknown names.'}
    - {name: limits, type: limits, doc: 'The broker''s request limits.'}
    - {name: keepalive_ms, type: u32, doc: 'Idle milliseconds before the broker sends a PING. A connection that stays idle is closed with CONNECTION_IDLE.'}
    - {name: window_bytes, type: u64, doc: 'Maximum payload bytes of requests in flight on this connection. CREDIT changes it.'}
    - {name: window_requests, type: u32, doc: 'Maximum number of requests in flight on this connection. CREDIT changes it.'}
  tagged:
    - {tag: 0, name: mechanisms, type: '[]string', doc: 'The supported AUTH mechanisms. Absent if authentication is off.'}
    - {tag: 1, name: principal, type: string, doc: 'The principal, if the connection is already authenticated, for example by a client certificate. Sent only if `mechanisms` is present.'}
structs:
  - name: command_range
    doc: The versions of one command that a peer supports.
    fields:
      - {name: command, type: command, doc: 'The command number.'}
      - {name: version_min, type: u8, doc: 'Lowest supported version.'}
      - {name: version_max, type: u8, doc: 'Highest supported version.'}
  - name: limits
    doc: The limits that the broker enforces on each connection.
    fields:
      - {name: frame_bytes_max, type: u32, doc: 'Maximum value of a frame''s length field. Only PRODUCE can be this large. Other request payloads are limited to 2,035,712 bytes.'}
      - {name: batch_bytes_max, type: u32, doc: 'Maximum size of a record batch, including its header. A topic''s max.message.bytes may be lower.'}
      - {name: batch_records_max, type: u32, doc: 'Maximum records per batch.'}
      - {name: fetch_bytes_max, type: u32, doc: 'Maximum record bytes per FETCH. Larger values are capped.'}
      - {name: fetch_records_max, type: u32, doc: 'Maximum records per FETCH. Larger values are capped.'}
      - {name: fetch_wait_ms_max, type: u32, doc: 'Maximum long-poll time in milliseconds. Larger values are capped.'}
      - {name: producer_batches_in_flight_max, type: u8, doc: 'Number of batches whose sequences the broker remembers per producer and partition. An idempotent producer must not have more in flight per partition.'}
      - {name: subscriptions_max, type: u32, doc: 'Maximum open subscriptions per connection.'}
      - {name: subscription_partitions_max, type: u32, doc: 'Maximum partitions per subscription.'}
