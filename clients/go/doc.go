// Package pulsemq is the Go client for the PulseMQ message broker.
//
// [Connect] returns a [Client], from which you create everything else:
//
//   - A [Producer] sends messages.
//   - A [GroupConsumer] reads topics as a member of a consumer group.
//   - A [QueueConsumer] processes jobs as a worker in a queue group.
//   - A [Consumer] reads explicitly assigned partitions, without a group.
//   - [Admin] manages topics, groups, schedules, users and the cluster.
//
// A program normally needs one Client. The client, its producers and its consumers are safe for
// concurrent use, except that only one goroutine may poll a GroupConsumer.
//
// # Connections
//
// The client opens up to two connections per broker: one for producers and Admin, and one for
// consumers. This keeps large fetches and long polls from delaying acknowledgments. Requests are
// pipelined, up to a window that the broker grants. On a slow link, [ClientHeartbeatConnection] adds a third.
//
// The client closes a connection that is silent for three [ClientKeepalive] intervals or exceeds
// [ClientRequestTimeout]. It then reconnects and resends the requests that are safe to retry. Each
// attempt resolves the host name again, and tries both the broker's advertised address and the
// address that last worked. Consumers wait during an outage. If a broker stays unreachable for 5 seconds,
// the client logs a warning, unless you set [ClientOnConnection].
//
// # Send results
//
// Every message that SendAsync accepts gets exactly one result, within the delivery timeout. On
// success, the [Result] has the message's offset and durability. If the error matches
// [ErrMaybeStored], the message may have been stored anyway, as after a timeout. Otherwise it was
// not stored. A message must fit in one batch, which the broker limits to 1 MiB by default.
//
// # Idempotence and ordering
//
// Each batch carries a producer ID and a sequence number, and the broker stores each sequence
// once. After a retriable failure, the producer waits for the partition's in-flight batches and
// resends the failed ones in their original order. Retries therefore neither duplicate nor reorder
// messages.
//
// A sequence number is never reused for other messages. An abandoned batch leaves a gap, so the
// broker rejects the following batches with OUT_OF_ORDER_SEQUENCE. That proves that they were not
// stored, and the producer resends them under a new producer ID. UNKNOWN_PRODUCER gives no such
// proof, because the broker has forgotten the producer. In that case, batches that were never sent
// or always rejected are resent under a new ID, and batches that got no response fail with
// [ErrUnknownProducer]. The application decides whether to risk a duplicate.
//
// These guarantees last for the life of a Producer. To deduplicate across restarts, set
// Message.ID.
//
// # Consuming
//
// A Consumer either polls each partition ([ConsumerPull]) or has the broker push to it
// ([ConsumerPush]). Problems with a partition are returned as a [PartitionError], in order with
// its messages. They include offsets that are no longer retained, corrupt messages, and a
// truncated log, after which the consumer continues at the point of divergence. Data that fails
// its checksum is fetched again before it is reported as corrupt. After a temporary error, such as a
// revoked permission, the partition resumes by itself.
//
// Records are never overwritten, so you can keep them. A high-volume consumer that keeps none can
// save CPU time with [ConsumerReuse], or GroupConsumerOptions(ConsumerReuse()) in a group.
//
// # Consumer groups
//
// Only the application finishes a message, and a group commits only finished messages. With
// [GroupConsumer.Handle] and [GroupConsumer.HandleBatches], a message is finished when its handler
// returns nil. With Records and Poll, it is finished when you ack it, with [GroupConsumer.Ack] or a commit.
// A read, a timeout, a close or a rebalance finishes nothing. If you read on without an ack, the read fails
// with [ErrUnfinished], and the message is redelivered.
//
// # Work queues
//
// A QueueConsumer subscribes to each broker that leads one of its partitions and leases up to
// [QueuePrefetch] jobs from it. Acks and nacks are batched per partition. If a worker loses its
// leases, it drops the prefetched jobs and cancels the contexts of the running ones. A worker that
// was removed from its group rejoins immediately and can still settle the jobs it had started.
//
// # Transactions
//
// [Client.Transact] sends messages and acknowledges jobs or a consumer group's records atomically.
// It needs no producer and no transactional ID. Consumers see only committed messages.
//
// # Errors
//
// Test for a protocol error code with errors.Is(err, pulsemq.ErrUnknownTopic), and get its details
// with errors.As and [Error]. [Retriable] reports whether the same call may succeed later. Context
// errors are wrapped, so errors.Is finds them too.
package pulsemq

// The package is structured as follows. Pushed messages and leased jobs both go through
// subscription.go.
//
//	Client ── cluster: brokers, topics, leaders ───────────────┐
//	  ├─ Producer ─────── queue per partition ───── scheduler ─├─ link per broker and role ── connection
//	  ├─ Consumer ─────── part per partition ────── scheduler ─┤
//	  ├─ QueueConsumer ── queuePart per partition ─ scheduler ─┤
//	  └─ Admin ────────────────────────────────────────────────┘
//
// To debug a symptom, start with these files:
//
//	a message is late, duplicated or reordered   queue.go, response.go
//	the buffer is full                           buffer.go, deliver.go
//	one message of a batch is rejected           sift.go
//	a consumer hangs                             part.go, then pull.go or push.go
//	records are stale after a seek               part.go (generation), poll.go
//	a group repeats or skips a message           group_ack.go, group_poll.go, group_turn.go, group_commit.go
//	a group's partition hangs                    group_assign.go, group_handover.go, group_member.go, group_callbacks.go
//	a job is late or runs twice                  queue_lease.go, queue_settle.go, queue_member.go (extend)
//	a transaction aborts or hangs                transaction.go, transaction_name.go
//	a connection drops or fails                  internal/conn, internal/cluster/link.go
//	a request goes to the wrong leader           failure.go, internal/cluster/metadata.go, internal/cluster/leader_watch.go
//	a request is retried, or is not              call.go, call_target.go
//
// The tests build the broker and start it on free ports, unless PULSEMQ_BIN names a binary. To run the network fault test
// for longer, use PULSEMQ_NETWORK_ROUNDS=500 go test -timeout 1h -run BadNetwork. The benchmarks use a no-op broker.
