# What every client does with a refusal, and its defaults. docs/protocol/behaviour.md shows it; tests hold the Go client
# to it. A code that no rule names is treated as its "again?" in errors.yaml says: by retriable, or by final.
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
      - {action: again, codes: [OVERLOADED, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, STORAGE_FULL], doc: 'Send the batch again, with the sequence it has. It is not stored.'}
      - {action: 'again, unsure', doc: 'The same, but this attempt may have stored it: remember that, see [maybe stored](#maybe-stored). So does a connection that ends before the answer.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC], doc: 'Ask METADATA for the name. Another id: send to that topic, numbered anew under a new producer id. The same id, or none: every batch of the topic that waits fails.'}
      - {action: again 3 times, codes: [CORRUPT_BATCH], doc: 'The bytes may have changed on the way, although the code is not to be tried again. After the third repetition the batch fails.'}
      - {action: halve, codes: [BATCH_TOO_LARGE], doc: 'Make two batches of its records, in order, and gather no more than the limit from now on. A single record fails.'}
      - {action: sift, codes: [INVALID_TIMESTAMP, INVALID_REQUEST], doc: 'One record may be to blame: one that is too far ahead, or one without a key in a topic that is compacted. Fail those and send the others again, in order. When it is none of them, the batch fails.'}
      - {action: number anew, codes: [OUT_OF_ORDER_SEQUENCE], doc: 'Behind a batch that failed: send again after it. With nothing unanswered before it: neither it nor any behind it is stored; get a new producer id and number all of them from 0.'}
      - {action: 'number anew, if sure', codes: [UNKNOWN_PRODUCER], doc: 'Behind a batch that failed: send again after it. Else get a new producer id and number from 0 those that are surely not stored; those that [may be](#maybe-stored) fail with this error, and the application decides.'}
      - {action: done, codes: [DUPLICATE_SEQUENCE], doc: 'It is stored, at an offset that nobody knows any more. That is a success.'}
      - {action: 'fail, new id', codes: [INVALID_PRODUCER_EPOCH], doc: 'Somebody uses the id with a higher epoch. The batch fails; those behind it go on under a new producer id.'}
      - {action: fail, doc: 'Give the application the error for each record of the batch. The sequences are not used again: those behind it are refused for the gap, and numbered anew.'}
  - name: read
    commands: [FETCH, SUBSCRIBE, DELIVER]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Ask again from the same offset.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Ask METADATA for the name. The same id with the partition: ask again. Else stop: an offset means nothing in a namesake.'}
      - {action: reset, codes: [OFFSET_OUT_OF_RANGE], doc: 'Do what the application chose: stop (the default), or tell it and go on at the earliest or latest offset of the answer, or at a time. Who reads from the earliest record and has read none yet goes on at the earliest, and nobody is told.'}
      - {action: go back, codes: [LOG_TRUNCATED], doc: 'Drop what was read ahead and go on at the end offset of the answer. Tell the application if it has been given records from behind it.'}
      - {action: 'stop, or skip', codes: [CORRUPT_RECORD], doc: 'Stop; if the application chose so, tell it and go on at the next offset of the answer.'}
      - {action: stop, doc: 'Give the application the error and read the partition no more until it seeks. Other partitions go on.'}
  - name: member
    commands: [JOIN_GROUP, HEARTBEAT]
    retriable: again
    final: end
    rules:
      - {action: again, doc: 'Send again, to the coordinator that METADATA names then. A member that has heard nothing for its session time-out is removed: it joins anew.'}
      - {action: join anew, codes: [UNKNOWN_MEMBER, UNKNOWN_GROUP], doc: 'Stop reading at once and commit nothing: others have the partitions. Join again, with a new member id.'}
      - {action: end, doc: 'Stop reading. Whoever polls gets the error, each time.'}
  - name: take over
    commands: [FETCH_OFFSETS]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Ask again, until another assignment comes.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'Ask METADATA, then again: the next assignment is without a topic that is gone.'}
      - {action: done, codes: [OFFSET_OUT_OF_RANGE], doc: 'The partition is taken over. Read from the committed offset, which the item tells: what is missing is told by the answer to that.'}
      - {action: leave it, codes: [STALE_EPOCH], doc: 'It is somebody else''s by now. The next assignment says so.'}
      - {action: stop, doc: 'Give the application the error, and do not read the partition.'}
  - name: commit
    commands: [COMMIT_OFFSET]
    retriable: again
    final: fail
    rules:
      - {action: again, doc: 'Commit with the next commit, which is never below it. One that the application asked for fails with the error.'}
      - {action: look up the topic, codes: [UNKNOWN_TOPIC, INVALID_PARTITION], doc: 'The same, after METADATA.'}
      - {action: done or fail, codes: [OFFSET_OUT_OF_RANGE], doc: 'An offset below the earliest one of the answer counts as committed: nothing is left before it. One behind the latest fails.'}
      - {action: lost, codes: [STALE_EPOCH], doc: 'Stop reading the partition and tell the application that it is lost.'}
      - {action: fail, doc: 'Give the application the error.'}
  - name: lease
    commands: [LEASE, LEASED]
    retriable: again
    final: stop
    rules:
      - {action: again, doc: 'Add the partition again.'}
      - {action: wait, codes: [UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, UNKNOWN_GROUP], doc: 'Ask METADATA and add it again: the next assignment or heartbeat tells what has become of it.'}
      - {action: begin, codes: [OFFSET_OUT_OF_RANGE], doc: 'The group has not begun in the partition. Add it again with the offset where the application wants it to begin.'}
      - {action: stop, doc: 'Give the application the error, and lease nothing of the partition.'}
  - name: settle
    commands: [SETTLE]
    retriable: fail
    final: fail
    rules:
      - {action: again, codes: [OVERLOADED], doc: 'Send the same outcomes again.'}
      - {action: follow the leader, codes: [NOT_LEADER], doc: 'Lease the partition at its next leader and send them there, as after a connection that has ended: for a second at least it gives nobody else what was leased. A client that fails them instead has the work done twice.'}
      - {action: one by one, codes: [INVALID_REQUEST, INVALID_TIMEOUT], doc: 'Nothing was done because of one of the outcomes: send each alone, so that only that one fails.'}
      - {action: fail, doc: 'Give the error to who settled the message. Its lease runs out and it comes again, unless the outcome was stored.'}
defaults:
  - {name: connect timeout, value: 5s, doc: 'One attempt to connect: all addresses of a name, and HELLO.'}
  - {name: request timeout, value: 30s, doc: 'An answer, on top of what the request lets the broker wait. Then the connection is ended.'}
  - {name: keepalive, value: 3s, doc: 'Silence after which the broker is sent a PING; after three times as long the connection is ended. A delivery time-out or session that leaves no time for three tries shortens it, to 1 s at least.'}
  - {name: reconnect back-off, value: 50ms to 2s, doc: 'Between attempts to reach one broker.'}
  - {name: retry back-off, value: 20ms to 1s, doc: 'Between attempts for one partition.'}
  - {name: group back-off, value: 50ms to 2s, doc: 'Between attempts to reach a coordinator, or to lease from a partition.'}
  - {name: metadata age, value: 1m, doc: 'After which METADATA of the topics in use is asked again.'}
  - {name: linger, value: 1ms, doc: 'How long a record may wait for others while a batch of its partition is unanswered. With none unanswered nothing waits.'}
  - {name: batch bytes, value: 256KiB, doc: 'Before compression; a larger record goes alone.'}
  - {name: batch records, value: '8192', doc: 'And no more than `batch_records_max`.'}
  - {name: compression, value: none, doc: ''}
  - {name: idempotence, value: 'on', doc: ''}
  - {name: batches in flight, value: '5', doc: 'Per partition; no more than `producer_batches_in_flight_max`.'}
  - {name: producer buffer, value: 64MiB, doc: 'Of keys, values and headers without a result.'}
  - {name: producer messages, value: '1048576', doc: 'Without a result. When either is reached, sending waits until there is room, or refuses if the application chose that.'}
  - {name: delivery timeout, value: 30s, doc: 'From the sending until a record has its result.'}
  - {name: fetch bytes, value: 1MiB, doc: '`max_bytes` of FETCH.'}
  - {name: fetch wait, value: 500ms, doc: '`max_wait_ms` of FETCH, with a `min_bytes` of 1. Shorter where partitions wait for their turn.'}
  - {name: fetches, value: '64', doc: 'Unanswered at one time.'}
  - {name: consumer buffer, value: 32MiB, doc: 'Read ahead and asked for, of all partitions.'}
  - {name: reset, value: stop, doc: 'What OFFSET_OUT_OF_RANGE leads to. A member of a group goes on at the earliest record.'}
  - {name: session timeout, value: 30s, doc: 'Of a member of a group; 500 ms to 30 min are allowed.'}
  - {name: rebalance timeout, value: 1m, doc: 'In which a member gives partitions up.'}
  - {name: poll interval, value: 5m, doc: 'A member whose program has neither polled nor committed for so long leaves.'}
  - {name: commit interval, value: 1s, doc: 'Between commits of what was processed.'}
  - {name: start, value: earliest, doc: 'Where a group begins that has committed nothing.'}
  - {name: handle timeout, value: 1h, doc: 'For how long the lease of a message is extended.'}
