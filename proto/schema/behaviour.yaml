# How every client handles each error code, and the client defaults. docs/protocol/behaviour.md is generated from this
# file, and tests check the Go client against that page. A code that no rule lists gets the `retriable` action if
# errors.yaml marks it retriable, the `temporary` action if it is temporary, and the `final` action otherwise.
any_request: [INTERNAL, UNKNOWN_COMMAND, UNSUPPORTED_VERSION, MALFORMED_REQUEST, OVERLOADED, SHUTTING_DOWN, UNAUTHENTICATED, NOT_ALLOWED]
connection: [FRAME_TOO_LARGE, HANDSHAKE_REQUIRED, WINDOW_EXCEEDED, TOO_MANY_CONNECTIONS, CONNECTION_IDLE, SLOW_CONSUMER, LOGIN_ENDED]
# The codes that are temporary although they are not retriable: a call fails with them, but their cause can end without a
# change to the application. Every retriable code is temporary too. Each SDK's list is generated from this one.
temporary: [INTERNAL, UNKNOWN_COMMAND, UNSUPPORTED_VERSION, UNAUTHENTICATED, TOO_MANY_SUBSCRIPTIONS, UNKNOWN_SUBSCRIPTION, NOT_ALLOWED, GROUP_FULL]
brokers:
  - {broker: the partition's leader, commands: [PRODUCE, FETCH, SUBSCRIBE, LIST_OFFSETS, DELETE_RECORDS, DESCRIBE_DEAD_LETTERS, MARK_DEAD_LETTERS, FETCH_OFFSETS, COMMIT_OFFSET, LEASE, SETTLE, DESCRIBE_QUEUE, FIND_JOB, MIRROR, EXPORT_JOBS, IMPORT_JOBS, EXPORT_SCHEDULED, IMPORT_SCHEDULED]}
  - {broker: 'the group''s [coordinator](#the-coordinator)', commands: [JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, FENCE_GROUP, DESCRIBE_GROUP, DELETE_GROUP, DELETE_OFFSETS]}
  - {broker: 'the transaction''s [coordinator](#names)', commands: [INIT_TRANSACTION, END_TRANSACTION, DESCRIBE_TRANSACTIONS, ABORT_TRANSACTION]}
  - {broker: every coordinator (merge the responses), commands: [LIST_GROUPS]}
  - {broker: any broker (partitions that it does not lead get NOT_LEADER), commands: [DESCRIBE_TOPIC, VERIFY_TOPIC]}
  - {broker: every broker (merge the responses), commands: [DESCRIBE_REMOTE, ALTER_REMOTE]}
  - {broker: any broker, commands: [METADATA, ALTER_ACCESS, DESCRIBE_ACCESS, APPLY_CHANGES, INIT_PRODUCER, CREATE_TOPIC, ALTER_TOPIC, DELETE_TOPIC, ALTER_QUEUE, DESCRIBE_QUEUE_CONFIG]}
  - {broker: any broker (each has its own view of the cluster), commands: [DESCRIBE_CLUSTER, DESCRIBE_REPLICAS, ALTER_CLUSTER]}
  - {broker: the leader of the schedule topic's partition, commands: [CANCEL_SCHEDULED, DESCRIBE_SCHEDULED, ALTER_SCHEDULE]}
  - {broker: the broker on that connection, commands: [HELLO, AUTH, PING, CREDIT]}
  - {broker: the broker that you want to inspect or manage, commands: [DESCRIBE_BROKER, CLOSE_CONNECTION, ACKNOWLEDGE_ALERT, BALANCE_SHARDS]}
refusals:
  - name: produce
    commands: [PRODUCE]
    retriable: retry, maybe stored
    final: fail
    rules:
      - {action: retry, codes: [OVERLOADED, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, STORAGE_FULL], doc: 'The batch was not stored. Resend it with the same sequence.'}
      - {action: 'retry, maybe stored', doc: 'Resend the batch with the same sequence, and mark it as [maybe stored](#maybe-stored). Do the same if the connection closes before the response.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC], doc: 'Look up the name with METADATA. If the ID has changed, send to the new topic with a new producer ID and new sequences. Otherwise, fail all of the topic''s pending batches.'}
      - {action: retry 3 times, codes: [CORRUPT_BATCH], doc: 'Retry up to three times, then fail the batch. The code is not retriable, but the bytes may have been corrupted in transit.'}
      - {action: split the batch, codes: [BATCH_TOO_LARGE], doc: 'Split the batch in two, keeping the order, and keep later batches within the limit. If the batch has only one record, fail it.'}
      - {action: fail invalid records, codes: [INVALID_TIMESTAMP, INVALID_REQUEST], doc: 'Fail each record whose timestamp is too far ahead, and each record without a key if the topic is compacted. Resend the rest in order. If no record is at fault, fail the batch.'}
      - {action: renumber, codes: [OUT_OF_ORDER_SEQUENCE], doc: 'If an earlier batch failed, resend this one after it. If no earlier batch is in flight, this batch and all later ones were not stored. Get a new producer ID and renumber them all from 0.'}
      - {action: renumber if not stored, codes: [UNKNOWN_PRODUCER], doc: 'If an earlier batch failed, resend this one after it. Otherwise, get a new producer ID and renumber the batches from 0. Do not renumber a batch that is [maybe stored](#maybe-stored): fail it with this error.'}
      - {action: succeed, codes: [DUPLICATE_SEQUENCE], doc: 'Report success. The batch is stored, but its offset is unknown.'}
      - {action: fail and get a new ID, codes: [INVALID_PRODUCER_EPOCH], doc: 'Another producer uses this ID with a higher epoch. Fail the batch and send later ones with a new producer ID.'}
      - {action: fail, doc: 'Report the error for each record in the batch. Do not reuse its sequences. The gap makes the broker reject later batches, which the client then renumbers.'}
  - name: read
    commands: [FETCH, SUBSCRIBE, DELIVER]
    retriable: retry
    temporary: report and resume
    final: stop
    rules:
      - {action: retry, doc: 'Retry from the same offset. Log STORAGE_ERROR, because it can last until an operator steps in.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Look up the name with METADATA. Retry if the ID is the same and the partition exists. Otherwise stop, because offsets do not carry over to a recreated topic.'}
      - {action: reset, codes: [OFFSET_OUT_OF_RANGE], doc: 'Apply the reset policy. The default is to stop. The other policies notify the application and continue at a timestamp, or at the error''s earliest or latest offset. A consumer that was told to start at the earliest record and has read nothing yet silently continues at the earliest offset.'}
      - {action: rewind, codes: [LOG_TRUNCATED], doc: 'Discard prefetched records and continue at the error''s end offset. Notify the application if it has already received records from that offset on.'}
      - {action: stop or skip, codes: [CORRUPT_RECORD], doc: 'Stop. If the application chose to skip corrupt records, notify it and continue at the error''s next offset.'}
      - {action: report and resume, doc: 'Report that the partition is stopped, and [keep trying](#resuming-after-a-fault) from the same offset.'}
      - {action: stop, doc: 'Report the error and stop reading the partition until the application seeks. Other partitions continue. A group member [ends](#resuming-after-a-fault) instead.'}
  - name: member
    commands: [JOIN_GROUP, HEARTBEAT]
    retriable: retry
    temporary: report and resume
    final: stop
    rules:
      - {action: retry, doc: 'Look up the coordinator with METADATA and retry. A member that gets no response for its session timeout may have been removed, and must rejoin.'}
      - {action: rejoin, codes: [UNKNOWN_MEMBER, UNKNOWN_GROUP], doc: 'Stop reading immediately and do not commit, because other members own the partitions. Rejoin with a new member ID.'}
      - {action: report and resume, doc: 'A member that has never joined stops. Any other member reports the error and [keeps trying](#resuming-after-a-fault).'}
      - {action: stop, doc: 'Stop reading, leave the group, and return the error from every poll.'}
  - name: take over
    commands: [FETCH_OFFSETS]
    retriable: retry
    temporary: report and resume
    final: stop
    rules:
      - {action: retry, doc: 'Retry until a new assignment arrives.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Refresh the metadata and retry. The next assignment omits a deleted topic.'}
      - {action: succeed, codes: [OFFSET_OUT_OF_RANGE], doc: 'The member now owns the partition. The committed offset is no longer in the log. Read from it anyway, and handle the error that the read returns.'}
      - {action: skip the partition, codes: [STALE_EPOCH], doc: 'Another member now owns the partition, so take it over again only if a later heartbeat still assigns it.'}
      - {action: report and resume, doc: 'Report that the partition is stopped, and [keep trying](#resuming-after-a-fault).'}
      - {action: stop, doc: 'Report the error, and [end the member](#resuming-after-a-fault).'}
  - name: commit
    commands: [COMMIT_OFFSET]
    retriable: retry
    final: fail
    rules:
      - {action: retry, doc: 'If a newer leader is known, for example from the hint in NOT_LEADER, resend the commit there immediately. Otherwise, wait for the next periodic commit, which covers this offset, or return the error if the application requested the commit.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Refresh the metadata, then continue as for "retry".'}
      - {action: succeed or fail, codes: [OFFSET_OUT_OF_RANGE], doc: 'Report success if the offset is below the error''s earliest offset. Fail if it is above the latest offset.'}
      - {action: give up the partition, codes: [STALE_EPOCH], doc: 'Stop reading the partition and notify the application that it was lost.'}
      - {action: fail, doc: 'Report the error.'}
  - name: lease
    commands: [LEASE, LEASED]
    retriable: retry
    temporary: report and resume
    final: stop
    rules:
      - {action: retry, doc: 'Add the partition to the subscription again. Log STORAGE_ERROR, and keep backing off even if LEASE succeeds in between.'}
      - {action: refresh and retry, codes: [UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, UNKNOWN_GROUP], doc: 'Refresh the metadata and add the partition again. The next heartbeat shows whether the partition is still assigned.'}
      - {action: set the start offset, codes: [OFFSET_OUT_OF_RANGE], doc: 'The group has no position in the partition yet. Add it again with the application''s start offset.'}
      - {action: report and resume, doc: 'Report that the partition is stopped, and [keep trying](#resuming-after-a-fault).'}
      - {action: stop, doc: 'Report the error, and [end the worker](#resuming-after-a-fault).'}
  - name: settle
    commands: [SETTLE]
    retriable: fail
    final: fail
    rules:
      - {action: retry, codes: [OVERLOADED], doc: 'Resend the same outcomes.'}
      - {action: follow the leader, codes: [NOT_LEADER, SHUTTING_DOWN], doc: 'Lease the partition from its new leader and send the outcomes there, as after a reconnect. A worker that is closing or no longer has the partition sends them without a LEASE. The new leader does not redeliver a worker''s records for at least one second, and waits up to 10 seconds for the group''s workers to subscribe. If the client dropped the outcomes instead, the jobs would run twice.'}
      - {action: send individually, codes: [INVALID_REQUEST, INVALID_TIMEOUT], doc: 'One outcome was invalid, so none was applied. Send them one at a time so that only the invalid one fails.'}
      - {action: fail, doc: 'Report the error to the caller. Unless the outcome was stored, the lease expires and the record is redelivered.'}
defaults:
  - {name: connect timeout, value: 5s, doc: 'For one connection attempt, including all addresses of a host name and HELLO.'}
  - {name: request timeout, value: 30s, doc: 'A request that lets the broker wait, such as a long poll, gets that time in addition. The timeout restarts while a [slow transfer](#slow-transfers) is making progress. On timeout the connection is closed.'}
  - {name: keepalive, value: 3s, doc: 'Idle time before the client sends a PING. After three such intervals of silence, the client closes the connection. If the delivery or session timeout is too short for three attempts, the client shortens the interval, down to 1 s, but never on a connection that has leases. It does not shorten an interval that the application has set.'}
  - {name: reconnect backoff, value: 50ms to 2s, doc: 'Between attempts to reach one broker.'}
  - {name: retry backoff, value: 20ms to 1s, doc: 'Between attempts for one partition.'}
  - {name: group backoff, value: 50ms to 2s, doc: 'Between attempts to reach a coordinator or lease from a partition.'}
  - {name: resume backoff, value: 2s to 10s, doc: 'Between attempts for a partition that a [temporary error](#resuming-after-a-fault) has stopped.'}
  - {name: metadata age, value: 1m, doc: 'Interval between METADATA refreshes for the topics in use.'}
  - {name: linger, value: 1ms, doc: 'How long a record may wait to be batched while its partition, or at least four others, have requests in flight. The default [grows to 25 ms](#linger) while thousands of messages are pending on many partitions. A lone record is sent immediately.'}
  - {name: batch bytes, value: 256KiB, doc: 'Before compression. A larger record is sent alone.'}
  - {name: batch records, value: '8192', doc: 'Capped by `batch_records_max`.'}
  - {name: compression, value: none, doc: ''}
  - {name: idempotence, value: 'on', doc: ''}
  - {name: batches in flight, value: '5', doc: 'Per partition. Capped by `producer_batches_in_flight_max`.'}
  - {name: producer buffer, value: 64MiB, doc: 'Keys, values and headers of pending records.'}
  - {name: producer messages, value: '1048576', doc: 'Pending records. At this limit or with a full buffer, a send blocks. The application can choose to get an error instead.'}
  - {name: delivery timeout, value: 30s, doc: 'From the send call to the record''s result.'}
  - {name: fetch bytes, value: 1MiB, doc: '`max_bytes` of FETCH.'}
  - {name: fetch wait, value: 500ms, doc: '`max_wait_ms` of a [long poll](#waiting-for-records), with a `min_bytes` of 1. Shorter if partitions are waiting for a turn.'}
  - {name: fetches, value: '64', doc: 'Concurrent FETCH requests.'}
  - {name: consumer buffer, value: 32MiB, doc: 'Prefetched and requested bytes across all partitions.'}
  - {name: reset, value: stop, doc: 'Policy for OFFSET_OUT_OF_RANGE. A group member continues at the earliest record.'}
  - {name: session timeout, value: 30s, doc: 'For a group member. The range is 500 ms to 30 min.'}
  - {name: rebalance timeout, value: 1m, doc: 'Time for a member to give up revoked partitions.'}
  - {name: poll interval, value: 5m, doc: 'A member leaves if the application neither polls nor commits for this long, or if a handler call takes this long.'}
  - {name: commit interval, value: 1s, doc: 'Between commits of processed offsets.'}
  - {name: start, value: earliest, doc: 'Where a group without committed offsets starts.'}
  - {name: concurrency, value: '1', doc: 'Handler calls that a group member or worker runs at a time.'}
  - {name: handle timeout, value: 1h, doc: 'How long the lease of a running job is extended. Its handler is canceled when the last lease ends.'}
