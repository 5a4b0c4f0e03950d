package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

var (
	// ErrOutcomeUnknown means that a transaction may or may not have committed. It is still atomic.
	// The error also wraps the cause, which is usually a canceled context or [ErrClosed].
	ErrOutcomeUnknown = errors.New("pulsemq: the transaction may or may not have committed")

	// ErrTxDone is returned by a [Tx] that is used after its function has returned.
	ErrTxDone = errors.New("pulsemq: the transaction has ended; use a Tx only inside its function")
)

// errFunctionExited is the reason for an abort after a panic or runtime.Goexit.
var errFunctionExited = errors.New("the transaction's function panicked")

// A TxOption configures [Client.Transact].
type TxOption func(*Tx)

// TxTimeout sets how long a transaction may stay open after its first write reaches a broker. The
// broker then aborts it. Writes are buffered, so the time usually starts when the function returns.
// The default is 10 seconds, and the limit is the broker's transactions.timeout-max.
func TxTimeout(d time.Duration) TxOption {
	return func(tx *Tx) {
		if tx.timeout = d; d <= 0 || d > math.MaxUint32*time.Millisecond {
			tx.err = ErrInvalidTimeout.Errorf("TxTimeout is %v; it must be positive and at most the broker's transactions.timeout-max",
				d)
		}
	}
}

// Tx collects the messages and acknowledgments of one transaction. It is valid only until the
// function passed to [Client.Transact] returns. Its methods are safe for concurrent use.
//
// If a method fails, the transaction aborts and Transact returns that error, so the function need
// not check each result.
type Tx struct {
	client  *Client
	ctx     context.Context
	timeout time.Duration  // 0 for the broker's default
	replay  *ReplayOptions // nil unless it replays dead letters

	mu   sync.Mutex
	done bool
	err  error   // the first failure
	name *txName // nil until something is written

	partitions map[partKey]*txPartition
	sticky     map[string]uint32 // by topic, the partition for messages without a key
	buffered   int               // bytes in the partitions' batches
	flushed    bool              // some batches have been written and are no longer in memory
	jobs       []*QueueMessage
	offsets    []*txOffset
	consumers  []*GroupConsumer // passed to AckRecord, even if the record was rejected
}

// Transact runs f once, and commits the messages that it sends and the jobs and records that it
// acknowledges. Either all of them take effect or none does. Consumers never see the messages of an
// aborted transaction.
//
// Transact returns nil once the commit is durable. Otherwise there are three cases:
//   - If f returns an error, the transaction aborts and Transact returns that error. If f panics,
//     the transaction aborts and the panic continues.
//   - If the transaction aborts for another reason, the error matches [ErrTransactionAborted] and
//     wraps the cause, such as [ErrLeaseLost].
//   - If ctx is done or the client is closed during the commit, the error matches
//     [ErrOutcomeUnknown].
//
// A transaction covers nothing outside PulseMQ. If f writes to a database and the transaction
// aborts, that write remains, and a redelivered job repeats it.
//
// Any number of goroutines may call Transact. Up to 256 transactions write at a time, and the rest
// wait.
func (c *Client) Transact(ctx context.Context, f func(tx *Tx) error, options ...TxOption) error {
	tx := &Tx{client: c, ctx: ctx}
	for _, option := range options {
		option(tx)
	}
	// f runs even if the transaction is bound to fail. Its Ack calls tell the consumers which jobs
	// and records must not count as processed.
	defer tx.finish(errFunctionExited) // does nothing if f has returned
	return tx.finish(f(tx))
}

// Ack acknowledges a job if the transaction commits. Call it before anything that can fail, because
// an abort retries only the jobs that were passed to Ack.
//
// The job needs no other ack after a commit. After an abort it is unsettled: Handle and Messages nack
// it instead of acking it, and you may settle it yourself or pass it to another transaction.
// If you nack, reject, release or snooze the job before the function returns, the transaction aborts.
func (tx *Tx) Ack(job *QueueMessage) error {
	return tx.acknowledge(func() error { return job.ackIn(tx) })
}

// AckRecord finishes a record if the transaction commits. g must be the consumer that delivered the record. Call
// AckRecord before anything that can fail, because an abort rewinds only the consumers that it was given.
//
// Ack every record: the transaction aborts with [ErrUnfinished] if an earlier one of the partition is still open. You may
// poll again while the transaction is open. To poll again before you call AckRecord, see [GroupAutoCommit].
//
// Use one transaction at a time for a partition. After an abort, the next poll returns to the first unfinished record, so
// discard the records that you still have. Before that poll, you may retry them in another transaction.
func (tx *Tx) AckRecord(g *GroupConsumer, r *Record) error {
	return tx.acknowledge(func() error { return g.ackIn(tx, r) })
}

// acknowledge runs claim even if the transaction has failed, so that the abort redelivers the input.
func (tx *Tx) acknowledge(claim func() error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.done {
		return tx.tooLate()
	}
	return tx.fail(claim())
}

// tooLate reports a call after the transaction has ended. It also logs the call, because Transact can no
// longer return the error to a function that doesn't check each result.
func (tx *Tx) tooLate() error {
	tx.client.config.warn("pulsemq: a send or ack came after its transaction had ended, and is not part of it; finish all calls before the function returns")
	return ErrTxDone
}

// fail records err if it is the first failure, and returns the first failure.
func (tx *Tx) fail(err error) error {
	tx.err = cmp.Or(tx.err, err)
	return tx.err
}

// finish ends the transaction after its function has returned the given error.
func (tx *Tx) finish(returned error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.done {
		return nil
	}
	tx.done = true
	err := cmp.Or(returned, tx.err)
	if err == nil {
		err = tx.sealJobs()
	}
	for _, o := range tx.offsets {
		if err == nil {
			err = o.seal(tx.ctx)
		}
	}
	unknown := false
	if err == nil {
		unknown, err = tx.commit()
	}
	if !unknown {
		tx.abort()
	}
	tx.dropName()
	switch {
	case unknown:
		// Keep the cause's error code out of the chain, so that it is not taken for a rejection.
		err = conn.Reword(fmt.Sprintf("%v: %s", ErrOutcomeUnknown, unprefixed(err)), ErrOutcomeUnknown,
			tx.interruption(err))
	case err != nil && (returned == nil || errors.Is(returned, tx.err)):
		err = &abortedError{err}
	}
	tx.reportBatches(err)
	for _, m := range tx.jobs {
		m.transactionEnded(err)
	}
	for _, o := range tx.offsets {
		o.transactionEnded(err == nil, unknown)
	}
	if err != nil && !unknown {
		for _, g := range tx.consumers {
			g.rewindUnprocessed()
		}
	}
	return err
}

// interruption returns the local reason why the outcome is unknown, or ErrOutcomeUnknown itself.
func (tx *Tx) interruption(err error) error {
	switch {
	case tx.ctx.Err() != nil:
		return tx.ctx.Err()
	case errors.Is(err, ErrClosed):
		return ErrClosed
	}
	return ErrOutcomeUnknown
}

// commit writes what is buffered and commits it. If it succeeds, the name is back in the pool.
func (tx *Tx) commit() (unknown bool, err error) {
	if tx.name == nil && tx.buffered == 0 && len(tx.jobs) == 0 && len(tx.offsets) == 0 {
		return false, nil
	}
	unknown, err = tx.writeAndCommit()
	// The broker may have ended the transaction, for example because a connection was lost. If all
	// messages are still in memory, write them again under a new name. That does not work with jobs,
	// because the abort has ended their leases.
	if !unknown && nameRetired(err) && !tx.flushed && len(tx.jobs) == 0 {
		tx.abort()
		tx.dropName()
		for _, p := range tx.partitions {
			p.sequence = 0
		}
		return tx.writeAndCommit()
	}
	return unknown, err
}

func (tx *Tx) writeAndCommit() (unknown bool, err error) {
	if err := tx.write(true); err != nil {
		return false, err
	}
	if unknown, err = tx.name.commit(tx.ctx, tx.client); err == nil {
		tx.client.txNames.give(tx.name)
		tx.name = nil
	}
	return unknown, err
}

// nameRetired reports whether err says that the broker has ended the transaction on its own. A resent
// batch of such a transaction is out of sequence.
func nameRetired(err error) bool {
	return errors.Is(err, ErrInvalidProducerEpoch) || errors.Is(err, ErrUnknownTransaction) ||
		errors.Is(err, ErrTransactionAborted) || errors.Is(err, ErrOutOfOrderSequence)
}

// abort asks the broker to discard what the transaction has written, if anything.
func (tx *Tx) abort() {
	if tx.name != nil {
		tx.name.abort(tx.ctx, tx.client)
	}
}

// dropName gives up the transaction's name permanently. Writes may still be in flight under it.
func (tx *Tx) dropName() {
	if tx.name != nil {
		tx.client.txNames.give(nil)
		tx.name = nil
	}
}

// write sends the buffered batches in parallel and waits for the results. The last write includes
// the jobs and offsets.
func (tx *Tx) write(last bool) (err error) {
	if tx.name == nil {
		if tx.name, err = tx.client.txNames.take(tx.ctx, tx.client, tx.timeout); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(tx.ctx)
	defer cancel()
	ref := tx.name.ref // a copy, because a canceled request may be encoded later
	var writes sync.WaitGroup
	var failed sync.Once
	start := func(write func() error) {
		writes.Go(func() {
			if failure := write(); failure != nil {
				failed.Do(func() { err = failure })
				cancel()
			}
		})
	}
	for _, p := range tx.partitions {
		if p.batch != nil {
			start(func() error { return p.produce(ctx, tx.client, &ref, p.batch) })
		}
	}
	if last {
		for _, h := range holdRequests(tx.jobs, &ref) {
			start(func() error { return h.send(ctx, tx.client) })
		}
		for _, o := range tx.offsets {
			start(func() error { return o.stage(ctx, tx.client, &ref) })
		}
	}
	writes.Wait()
	return err
}

// abortedError reports why a transaction was aborted.
type abortedError struct{ cause error }

func (e *abortedError) Error() string {
	return "pulsemq: the transaction was aborted: " + unprefixed(e.cause)
}
func (e *abortedError) Unwrap() error        { return e.cause }
func (e *abortedError) Is(target error) bool { return target == ErrTransactionAborted }
