# What every client does with a refusal, and its defaults. docs/protocol/behaviour.md shows it; tests hold the Go client
# to it. A code that no rule names is treated as its retriable flag in errors.yaml says: by retriable, or by final.
any_request: [INTERNAL, UNKNOWN_COMMAND, UNSUPPORTED_VERSION, MALFORMED_REQUEST, OVERLOADED, SHUTTING_DOWN, UNAUTHENTICATED, NOT_ALLOWED]
connection: [FRAME_TOO_LARGE, HANDSHAKE_REQUIRED, WINDOW_EXCEEDED, TOO_MANY_CONNECTIONS, CONNECTION_IDLE, SLOW_CONSUMER, LOGIN_ENDED]
brokers:
  - {broker: the partition's leader, commands: [PRODUCE, FETCH, SUBSCRIBE, LIST_OFFSETS, DELETE_RECORDS, FETCH_OFFSETS, COMMIT_OFFSET, LEASE, SETTLE, DESCRIBE_QUEUE]}
  - {broker: 'the group''s [coordinator](#the-coordinator)', commands: [JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, FENCE_GROUP, DESCRIBE_GROUP, DELETE_GROUP]}
  - {broker: every coordinator; put the answers together, commands: [LIST_GROUPS]}
  - {broker: any; where it does not lead a partition it says so in that partition's item, commands: [DESCRIBE_TOPIC, VERIFY_TOPIC]}
  - {broker: any, commands: [METADATA, ALTER_ACCESS, DESCRIBE_ACCESS, INIT_PRODUCER, CREATE_TOPIC, ALTER_TOPIC, DELETE_TOPIC, ALTER_QUEUE, DESCRIBE_QUEUE_CONFIG]}
  - {broker: any; each tells what it knows itself, commands: [DESCRIBE_CLUSTER, DESCRIBE_REPLICAS, ALTER_CLUSTER]}
  - {broker: the leader of the schedule topic's partition, commands: [CANCEL_SCHEDULED, DESCRIBE_SCHEDULED, ALTER_SCHEDULE]}
  - {broker: the one at the other end, commands: [HELLO, AUTH, PING, CREDIT]}
  - {broker: the one that it is about, commands: [DESCRIBE_BROKER, CLOSE_CONNECTION]}
refusals:
  - name: produce
    commands: [PRODUCE]
    retriable: again, unsure
    final: fail
    rules:
      - {action: again, codes: [OVERLOADED, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, STORAGE_FULL], doc: 'The batch was not stored. Resend it with the same sequence.'}
      - {action: 'again, unsure', doc: 'Resend the batch with the same sequence, and mark it as [maybe stored](#maybe-stored). Do the same if the connection closes before the response.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC], doc: 'Look up the name with METADATA. If the ID has changed, send to the new topic with a new producer ID and new sequences. Otherwise, fail all of the topic''s pending batches.'}
      - {action: again 3 times, codes: [CORRUPT_BATCH], doc: 'Retry up to three times, then fail the batch. The code is not retriable, but the bytes may have been corrupted in transit.'}
      - {action: halve, codes: [BATCH_TOO_LARGE], doc: 'Split the batch in two, keeping the order, and keep later batches within the limit. A single record fails.'}
      - {action: sift, codes: [INVALID_TIMESTAMP, INVALID_REQUEST], doc: 'Fail the records that have a timestamp too far ahead, or no key in a compacted topic. Resend the rest in order. If there are no such records, fail the batch.'}
      - {action: number anew, codes: [OUT_OF_ORDER_SEQUENCE], doc: 'If an earlier batch failed, resend this one after it. If no earlier batch is in flight, neither this batch nor any later one was stored: get a new producer ID and renumber them all from 0.'}
      - {action: 'number anew, if sure', codes: [UNKNOWN_PRODUCER], doc: 'If an earlier batch failed, resend this one after it. Otherwise, get a new producer ID and renumber from 0 the batches that are certainly not stored. Those that are [maybe stored](#maybe-stored) fail with this error.'}
      - {action: done, codes: [DUPLICATE_SEQUENCE], doc: 'Report success. The batch is stored, but its offset is unknown.'}
      - {action: 'fail, new id', codes: [INVALID_PRODUCER_EPOCH], doc: 'Another producer uses this ID with a higher epoch. Fail the batch and send later ones with a new producer ID.'}
      - {action: fail, doc: 'Report the error for each record in the batch. Do not reuse its sequences: later batches are rejected because of the gap and then renumbered.'}
  - name: read
    commands: [FETCH, SUBSCRIBE, DELIVER]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Retry from the same offset.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Look up the name with METADATA. Retry if the ID is the same and the partition exists. Otherwise stop, because offsets do not carry over to a recreated topic.'}
      - {action: reset, codes: [OFFSET_OUT_OF_RANGE], doc: 'Apply the application''s reset policy: stop (the default), or notify it and continue at the error''s earliest or latest offset, or at a timestamp. A consumer that starts from the earliest record and has read nothing yet continues there silently.'}
      - {action: go back, codes: [LOG_TRUNCATED], doc: 'Discard prefetched records and continue at the error''s end offset. Notify the application if it has already received records from that offset on.'}
      - {action: 'stop, or skip', codes: [CORRUPT_RECORD], doc: 'Stop. If the application chose to skip corrupt records, notify it and continue at the error''s next offset.'}
      - {action: stop, doc: 'Report the error and stop reading the partition until the application seeks. Other partitions continue.'}
  - name: member
    commands: [JOIN_GROUP, HEARTBEAT]
    retriable: again
    final: end
    rules:
      - {action: again, doc: 'Look up the coordinator with METADATA and retry. A member that gets no response for its session timeout has been removed and must rejoin.'}
      - {action: join anew, codes: [UNKNOWN_MEMBER, UNKNOWN_GROUP], doc: 'Stop reading immediately and do not commit, because other members own the partitions. Rejoin with a new member ID.'}
      - {action: end, doc: 'Stop reading, and return the error from every poll.'}
  - name: take over
    commands: [FETCH_OFFSETS]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Retry until a new assignment arrives.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Refresh the metadata and retry. The next assignment omits a deleted topic.'}
      - {action: done, codes: [OFFSET_OUT_OF_RANGE], doc: 'The member now owns the partition. Read from the committed offset in the item. That read reports the missing records.'}
      - {action: leave it, codes: [STALE_EPOCH], doc: 'Another member now owns the partition, as the next assignment will show.'}
      - {action: stop, doc: 'Report the error and do not read the partition.'}
  - name: commit
    commands: [COMMIT_OFFSET]
    retriable: again
    final: fail
    rules:
      - {action: again, doc: 'Leave it to the next commit, whose offset is never lower. A commit that the application requested fails with the error.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Refresh the metadata, then handle it like "again".'}
      - {action: done or fail, codes: [OFFSET_OUT_OF_RANGE], doc: 'An offset below the error''s earliest offset counts as committed. An offset above its latest fails.'}
      - {action: lost, codes: [STALE_EPOCH], doc: 'Stop reading the partition and notify the application that it was lost.'}
      - {action: fail, doc: 'Report the error.'}
  - name: lease
    commands: [LEASE, LEASED]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Add the partition again.'}
      - {action: wait, codes: [UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, UNKNOWN_GROUP], doc: 'Refresh the metadata and add the partition again. The next assignment or heartbeat shows its status.'}
      - {action: begin, codes: [OFFSET_OUT_OF_RANGE], doc: 'The group has no position in the partition yet. Add it again with the application''s start offset.'}
      - {action: stop, doc: 'Report the error and stop leasing from the partition.'}
  - name: settle
    commands: [SETTLE]
    retriable: fail
    final: fail
    rules:
      - {action: again, codes: [OVERLOADED], doc: 'Resend the same outcomes.'}
      - {action: follow the leader, codes: [NOT_LEADER], doc: 'Lease the partition from its new leader and send the outcomes there, as after a reconnect. The new leader does not redeliver leased records for at least one second. Failing the outcomes instead makes the jobs run twice.'}
      - {action: one by one, codes: [INVALID_REQUEST, INVALID_TIMEOUT], doc: 'One outcome was invalid, so none was applied. Send them one at a time so that only that one fails.'}
      - {action: fail, doc: 'Report the error to the caller. Unless the outcome was stored, the lease expires and the record is redelivered.'}
defaults:
  - {name: connect timeout, value: 5s, doc: 'For one connection attempt, including all addresses of a host name and HELLO.'}
  - {name: request timeout, value: 30s, doc: 'Added to any wait that the request allows the broker. On timeout the connection is closed.'}
  - {name: keepalive, value: 3s, doc: 'Idle time before the client sends a PING. The connection is closed after three times as long. It is shortened, to no less than 1 s, if the delivery or session timeout would not allow three attempts.'}
  - {name: reconnect back-off, value: 50ms to 2s, doc: 'Between attempts to reach one broker.'}
  - {name: retry back-off, value: 20ms to 1s, doc: 'Between attempts for one partition.'}
  - {name: group back-off, value: 50ms to 2s, doc: 'Between attempts to reach a coordinator or lease from a partition.'}
  - {name: metadata age, value: 1m, doc: 'Interval between METADATA refreshes for the topics in use.'}
  - {name: linger, value: 1ms, doc: 'How long a record waits to be batched while its partition has a batch in flight. Otherwise it is sent immediately.'}
  - {name: batch bytes, value: 256KiB, doc: 'Before compression. A larger record is sent alone.'}
  - {name: batch records, value: '8192', doc: 'Capped by `batch_records_max`.'}
  - {name: compression, value: none, doc: ''}
  - {name: idempotence, value: 'on', doc: ''}
  - {name: batches in flight, value: '5', doc: 'Per partition. Capped by `producer_batches_in_flight_max`.'}
  - {name: producer buffer, value: 64MiB, doc: 'Keys, values and headers of pending records.'}
  - {name: producer messages, value: '1048576', doc: 'Pending records. When this or the buffer is full, sending blocks, or fails if the application prefers.'}
  - {name: delivery timeout, value: 30s, doc: 'From the send call to the record''s result.'}
  - {name: fetch bytes, value: 1MiB, doc: '`max_bytes` of FETCH.'}
  - {name: fetch wait, value: 500ms, doc: '`max_wait_ms` of FETCH, with a `min_bytes` of 1. Shorter if partitions are waiting for a turn.'}
  - {name: fetches, value: '64', doc: 'Concurrent FETCH requests.'}
  - {name: consumer buffer, value: 32MiB, doc: 'Prefetched and requested bytes across all partitions.'}
  - {name: reset, value: stop, doc: 'Policy for OFFSET_OUT_OF_RANGE. A group member continues at the earliest record.'}
  - {name: session timeout, value: 30s, doc: 'For a group member. The range is 500 ms to 30 min.'}
  - {name: rebalance timeout, value: 1m, doc: 'Time for a member to give up revoked partitions.'}
  - {name: poll interval, value: 5m, doc: 'A member leaves if the application neither polls nor commits for this long.'}
  - {name: commit interval, value: 1s, doc: 'Between commits of processed offsets.'}
  - {name: start, value: earliest, doc: 'Where a group without committed offsets starts.'}
  - {name: handle timeout, value: 1h, doc: 'How long the client keeps extending a lease.'}
