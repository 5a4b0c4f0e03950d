command: INIT_TRANSACTION
number: 90
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, INVALID_TIMEOUT, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Gets a producer ID for running transactions, one at a time. The client chooses a random
  name, and sends the request to the name's coordinator: the leader of the partition of `__pulsemq.transactions` that
  the name hashes to as a key. Any broker creates that topic if it does not exist. The transactional ID that operators
  see is `~PRINCIPAL/NAME`.

  A transaction starts with its first PRODUCE, COMMIT_OFFSET or SETTLE that has the `transaction` field, and ends with
  END_TRANSACTION. The coordinator tracks the connection that last sent INIT_TRANSACTION or END_TRANSACTION for the
  name. When that connection closes, the coordinator aborts the open transaction and retires the epoch. The client then
  needs a new name. A new coordinator aborts the transaction a few seconds after that connection has closed.
request:
  doc: Names the transactional ID.
  fields:
    - {name: name, type: string, doc: 'A random name of 1 to 64 printable bytes, without a slash.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds after its first write at which a transaction is aborted, up to transactions.timeout-max. 0 means 10 seconds.'}
response:
  doc: Carries the producer for the first transaction.
  fields:
    - {name: producer_id, type: i64, doc: 'The producer ID.'}
    - {name: producer_epoch, type: i16, doc: 'The epoch. Sequences start at 0 in each epoch.'}
