command: HELLO
number: 0
version: 1
answered: true
doc: |-
  Opens a connection. It is the first frame a client sends; any other command before it is answered with
  HANDSHAKE_REQUIRED. The layout of both messages never changes, only tagged fields are added, and the broker
  answers it whatever version the frame header names and even when no command version overlaps: the client
  compares the lists and decides. A second HELLO on a connection is answered again and changes nothing.
request:
  doc: Introduces the client.
  fields:
    - {name: magic, type: u32, doc: 'The protocol marker 0x504D5131 ("PMQ1" in ASCII). Any other value is answered with MALFORMED_REQUEST and the connection is closed.'}
    - {name: client_name, type: string, doc: 'What the client calls itself, for logs and metrics, for example "pulsemq-go". May be empty; at most 255 bytes.'}
    - {name: client_version, type: string, doc: 'The version of the client, for logs. May be empty; at most 255 bytes.'}
  tagged:
    - {tag: 0, name: commands, type: '[]command_range', doc: 'The command versions the client speaks. Absent when the client does not say.'}
response:
  doc: Introduces the broker and says what it allows.
  fields:
    - {name: magic, type: u32, doc: 'The protocol marker 0x504D5131.'}
    - {name: cluster_id, type: string, doc: 'Identifies the cluster; brokers that answer with another cluster id do not belong together.'}
    - {name: node_id, type: u32, doc: 'The broker that answers. Node ids begin with 1; 0 means "no node" everywhere.'}
    - {name: broker_version, type: string, doc: 'The broker''s release, for people and logs. Never branch on it, use the command list and the features.'}
    - {name: commands, type: '[]command_range', doc: 'Every command the broker serves with its lowest and highest version.'}
    - {name: features, type: '[]string', doc: 'Names of features beyond the command list that the broker has: "attributes" when it knows those of messages. A client ignores names it does not know.'}
    - {name: limits, type: limits, doc: 'What this broker accepts. Larger requests are refused.'}
    - {name: keepalive_ms, type: u32, doc: 'Milliseconds of silence after which the broker sends a PING. A connection that stays silent is closed with CONNECTION_IDLE.'}
    - {name: window_bytes, type: u64, doc: 'Payload bytes of requests that may be unanswered on this connection at one time. CREDIT changes it.'}
    - {name: window_requests, type: u32, doc: 'Requests that may be unanswered on this connection at one time. CREDIT changes it.'}
  tagged:
    - {tag: 0, name: mechanisms, type: '[]string', doc: 'The mechanisms of AUTH. Absent when the broker asks for no login.'}
    - {tag: 1, name: principal, type: string, doc: 'With mechanisms: who the connection is already, as by its client certificate. Absent when it has to log in first.'}
structs:
  - name: command_range
    doc: Names the versions of one command that a peer speaks.
    fields:
      - {name: command, type: command, doc: 'The command number.'}
      - {name: version_min, type: u8, doc: 'Lowest version served.'}
      - {name: version_max, type: u8, doc: 'Highest version served.'}
  - name: limits
    doc: Lists the bounds that the broker holds each connection to.
    fields:
      - {name: frame_bytes_max, type: u32, doc: 'Largest value of a frame''s length field. Only PRODUCE may use it: the payload of any other request has at most 2,035,712 bytes.'}
      - {name: batch_bytes_max, type: u32, doc: 'Largest record batch in bytes with its header. A topic may allow less (max.message.bytes).'}
      - {name: batch_records_max, type: u32, doc: 'Most records in one batch.'}
      - {name: fetch_bytes_max, type: u32, doc: 'Most record bytes one FETCH asks for; larger values are treated as this one.'}
      - {name: fetch_records_max, type: u32, doc: 'Most records one FETCH asks for; larger values are treated as this one.'}
      - {name: fetch_wait_ms_max, type: u32, doc: 'Longest long-poll in milliseconds; larger values are treated as this one.'}
      - {name: producer_batches_in_flight_max, type: u8, doc: 'Batches per producer and partition whose sequences the broker remembers. An idempotent producer keeps at most this many unanswered per partition.'}
      - {name: subscriptions_max, type: u32, doc: 'Open subscriptions per connection.'}
      - {name: subscription_partitions_max, type: u32, doc: 'Partitions per subscription.'}
