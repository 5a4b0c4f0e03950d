package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// closeGrace is how long Close waits for callbacks that are still running when its context has
// ended.
const closeGrace = time.Second

// Producer sends messages. It is safe for concurrent use, and one shared producer batches better
// than several. Messages that one goroutine sends to one partition are stored in order.
type Producer struct {
	client    *Client
	config    producerConfig
	backoff   conn.Backoff
	buffer    *buffer
	scheduler *scheduler
	gate      lingerGate
	links     *links
	deliverer *deliverer
	unwatch   func()

	unreported unreported

	warnedIgnored atomic.Bool // a dropped attribute header has been logged

	ctx        context.Context // ends when nothing is sent any more
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	topics    atomic.Pointer[map[string]*producerTopic]
	stopped   atomic.Bool   // no more messages are added; read under a queue's lock
	closing   chan struct{} // closed when no more messages are taken
	ended     chan struct{} // closed when everything has ended, with closeErr
	closeErr  error
	closeOnce sync.Once

	mu              sync.Mutex
	all             []*producerTopic // includes forgotten topics
	identity        *identity
	identityWaiters []*queue
}

// NewProducer creates a producer. Close it before the program exits to flush buffered messages. Go
// has no exit hook, so messages that are still buffered at exit are lost without a report.
func (c *Client) NewProducer(options ...ProducerOption) (*Producer, error) {
	config := producerConfigDefault()
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	p := &Producer{
		client:    c,
		config:    config,
		backoff:   conn.Backoff{Min: config.retryMin, Max: config.retryMax},
		buffer:    newBuffer(&config),
		scheduler: newScheduler(),
		deliverer: newDeliverer(),
		closing:   make(chan struct{}),
		ended:     make(chan struct{}),
	}
	p.links = newLinks(c.cluster, cluster.RoleProduce, p.connected)
	p.topics.Store(&map[string]*producerTopic{})
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.unwatch = c.cluster.Watch(func(meta *cluster.Topic) {
		if t := (*p.topics.Load())[meta.Name]; t != nil {
			t.learn(meta)
		}
	})
	go p.deliverer.run(p)
	if !c.enter(p) {
		p.abandon()
		return nil, ErrClosed
	}
	c.cluster.ExpectResponses(cluster.RoleProduce, config.deliveryTimeout)
	return p, nil
}

// sendWait is the state of a blocked Send.
type sendWait struct {
	done   chan struct{}
	result Result
	err    error
	report func(Result, error)
}

var sendWaits = sync.Pool{New: func() any {
	w := &sendWait{done: make(chan struct{}, 1)}
	w.report = func(r Result, err error) {
		w.result, w.err = r, err
		w.done <- struct{}{}
	}
	return w
}}

// Send sends a message and waits for its result. If ctx is done first, Send returns the error of
// ctx, and the message may still be stored. A handler call then waits for that result, as after [Producer.SendAsync].
func (p *Producer) Send(ctx context.Context, m *Message) (Result, error) {
	call := beginSend(ctx)
	defer call.endSend()
	w := sendWaits.Get().(*sendWait)
	if err := p.submit(ctx, m, receiver{done: w.report, waits: true}); err != nil {
		sendWaits.Put(w)
		return Result{}, err
	}
	select {
	case <-w.done:
		result, err := w.result, w.err
		w.result, w.err = Result{}, nil
		sendWaits.Put(w)
		return result, err
	case <-ctx.Done():
		// Don't recycle w: its result has yet to arrive.
		call.abandon(p, m.Topic, w)
		return Result{}, markMaybeStored(fmt.Errorf("pulsemq: the message is not acknowledged yet and may still be stored: %w",
			ctx.Err()))
	}
}

// SendAsync buffers a message for sending and calls done, which may be nil, exactly once with the
// result. If done is nil, the next Flush or Close returns a failure. If SendAsync returns an error, the message
// was not accepted and done is never called. ctx limits the wait for buffer space and topic metadata, not
// the delivery.
//
// In a handler of a group or a worker, pass the handler's context, or one derived from it. The handler's message is then
// finished only when this send has ended. If done is nil, a failure fails the handler call instead of Flush or Close.
//
// A producer's callbacks run one at a time on a dedicated goroutine, in send order per partition
// unless some messages fail. A callback that blocks delays later callbacks, Flush and Close, but
// messages are still sent and Send still returns. Messages that wait for their callback count
// toward [ProducerBufferMessages].
//
// A callback must not call Flush or Close. It may send, but that can deadlock when the buffer is
// full, so pass a context with a deadline or use ProducerBufferBlock(false).
func (p *Producer) SendAsync(ctx context.Context, m *Message, done func(Result, error)) error {
	if saw := &p.deliverer.sawAsync; !saw.Load() {
		saw.Store(true)
	}
	call := beginSend(ctx)
	err := p.submit(ctx, m, receiver{done: done, call: call, callback: done != nil})
	if err != nil {
		call.endSend()
	}
	return err
}

func (p *Producer) submit(ctx context.Context, m *Message, to receiver) error {
	if p.client.config.tracer != nil {
		return p.sendTraced(ctx, m, to)
	}
	return p.enqueue(ctx, m, to)
}

func (p *Producer) enqueue(ctx context.Context, m *Message, to receiver) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case <-p.closing:
		return ErrClosed
	default:
	}
	now := time.Now()
	size, err := m.validate()
	if err != nil {
		return err
	}
	var headers [8]proto.Header
	kind, list := m.batchKind(), protoHeaders(headers[:0], m.Headers)
	if len(list) < len(m.Headers) {
		p.client.config.warnIgnored(m, &p.warnedIgnored)
	}
	if kind != batchPlain {
		attributes := attributeHeaderPool.Get().(*attributeHeaders)
		defer attributeHeaderPool.Put(attributes)
		more, err := attributes.fill(m, now)
		if err != nil {
			return err
		}
		size, list = size+more, append(list, attributes.list...)
	}
	t, err := p.lookup(ctx, m.Topic)
	if err != nil {
		return err
	}
	number, m, err := p.choose(ctx, t, m, size)
	if err != nil {
		return err
	}
	if kind == batchScheduled {
		if m.Partition.set || p.config.partitioner != nil {
			size, list = size+deliverPartitionBytes, append(list, deliverPartition(number))
		}
		if t, err = p.lookup(ctx, t.scheduleTopic); err != nil {
			return err
		}
		number = 0
	}
	r := proto.Record{Timestamp: now.UnixMilli(), Key: m.Key, Value: m.Value, Headers: list}
	if !m.Timestamp.IsZero() {
		r.Timestamp = m.Timestamp.UnixMilli()
	}
	if err := p.checkSize(t, &r, size); err != nil {
		return err
	}
	waited, err := p.buffer.take(ctx, int64(size), p.closing)
	if err != nil {
		return err
	}
	if waited {
		now = time.Now() // the delivery timeout runs from here
	}
	q := (*t.queues.Load())[number]
	look, taken, err := q.append(&r, kind, now, size, to)
	if !taken || err != nil {
		p.buffer.give(int64(size), 1)
		return cmp.Or(err, ErrClosed)
	}
	switch {
	case !look:
	case to.waits && size <= conn.InlineBytesMax && p.outstanding() <= conn.InlineRequestsMax:
		p.scheduler.stepNow(q) // the caller would only wait for the scheduler to wake up
	default:
		p.look(q)
	}
	return nil
}

// look schedules a queue to run.
func (p *Producer) look(q *queue) { p.scheduler.look(q) }

// choose returns the partition for a message, and the message as the partitioner left it.
func (p *Producer) choose(ctx context.Context, t *producerTopic, m *Message, size int) (uint32,
	*Message, error) {
	partitions := t.partitions()
	number, set := m.Partition.Number()
	if !set {
		if m.ID != "" {
			partitions = p.recentPartitions(ctx, t)
		}
		if number, m = p.partitionOf(m, partitions); number == StickyPartition {
			if m.ID != "" { // duplicates must go to the same partition
				return partitionByID(m, partitions), m, nil
			}
			return t.stick(size), m, nil
		}
	}
	if number >= partitions {
		partitions = p.grown(ctx, t) // it may have been added since
	}
	if number >= partitions {
		return 0, m, partitionError(t.name, number, int(partitions))
	}
	return number, m, nil
}

// recentPartitions returns an up-to-date partition count for messages with IDs. An idle producer
// may not know about partitions added long ago. A busy one refreshes its metadata in time and never
// waits here.
func (p *Producer) recentPartitions(ctx context.Context, t *producerTopic) uint32 {
	meta := t.meta.Load()
	if time.Since(meta.Fetched)/2 > p.client.config.metadataAge && t.waitedAt.Load() != meta {
		if p.grown(ctx, t); ctx.Err() == nil {
			t.waitedAt.Store(meta)
		}
	}
	return t.partitions()
}

// grown fetches a topic's current partition count. On a timeout it returns the cached count.
func (p *Producer) grown(ctx context.Context, t *producerTopic) uint32 {
	ctx, cancel := context.WithTimeout(ctx, p.config.deliveryTimeout)
	defer cancel()
	_, _ = p.client.cluster.Refresh(ctx, t.name)
	return t.partitions()
}

// checkSize rejects a message that is too large for every broker. With compression, only the broker
// can decide that.
func (p *Producer) checkSize(t *producerTopic, r *proto.Record, size int) error {
	if size+proto.BatchHeaderBytes <= t.batchBytes() || p.config.compression != CompressionNone {
		return nil
	}
	limits := p.client.cluster.Limits()
	if limits == nil {
		return nil
	}
	const produceFrameRoom = 2 << 10
	if _, scheduled := proto.ScheduledFor(t.name); scheduled && size+produceFrameRoom <= int(limits.FrameBytesMax) {
		return nil // the broker checks its size without the scheduling headers, against the topic's own limit
	}
	var b proto.BatchBuilder
	if bytes := b.BytesWith(r); bytes > int(limits.BatchBytesMax) {
		return &proto.Error{Code: proto.CodeBatchTooLarge, Limit: uint64(limits.BatchBytesMax),
			Text: fmt.Sprintf("a message for topic %q needs a batch of %d bytes; the broker's limit is %d",
				t.name, bytes, limits.BatchBytesMax)}
	}
	return nil
}

// protoHeaders converts headers without copying their names, which are only read and are copied
// before SendAsync returns. It omits the dead-letter headers added by a broker.
func protoHeaders(to []proto.Header, from []Header) []proto.Header {
	for i := range from {
		if strings.HasPrefix(from[i].Key, HeaderPrefixReserved) {
			continue // validate lets only dead-letter headers through
		}
		to = append(to, proto.Header{Key: unsafe.Slice(unsafe.StringData(from[i].Key),
			len(from[i].Key)), Value: from[i].Value})
	}
	return to
}

// inFlight returns the maximum number of in-flight batches per partition.
func (p *Producer) inFlight() int {
	n := p.config.inFlight
	if limits := p.client.cluster.Limits(); limits != nil && p.config.idempotent {
		n = max(min(n, int(limits.ProducerBatchesInFlightMax)), 1)
	}
	return n
}

// connected is called with the result of a queue's connection attempt.
func (p *Producer) connected(t task, err error) {
	q := t.(*queue)
	if err != nil {
		q.mu.Lock()
		q.lastErr = err
		q.logRetry(err, 0)
		q.mu.Unlock()
		if errors.Is(err, ErrClosed) {
			return
		}
		p.client.cluster.RefreshLater(q.topic.name) // the leader may have changed
	}
	p.look(q)
}

// Buffered returns the size and number of the messages that are waiting for a result.
func (p *Producer) Buffered() (bytes, messages int64) { return p.buffer.held() }

// Flush sends lingering batches immediately and waits until every message accepted before the call
// has a result and its callback has run. It fails if messages without a callback have failed. The error
// has their number and wraps the first cause, and later calls don't repeat it.
func (p *Producer) Flush(ctx context.Context) error {
	if err := p.awaitResults(ctx); err != nil {
		return err
	}
	return p.unreported.take()
}

// awaitResults is Flush without the report of failed messages.
func (p *Producer) awaitResults(ctx context.Context) error {
	f := newFlush()
	p.mu.Lock()
	all := append([]*producerTopic(nil), p.all...)
	p.mu.Unlock()
	for _, t := range all {
		for _, q := range *t.queues.Load() {
			q.flush(f)
			p.look(q)
		}
	}
	// This marker is queued after the finished batches whose callbacks are still pending.
	f.add()
	p.deliverer.push(delivery{mark: f})
	f.finish()
	select {
	case <-f.done:
		return nil
	case <-p.deliverer.callbacks.done:
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("pulsemq: flush: %d messages are not acknowledged yet: %w", p.outstanding(),
			ctx.Err())
	}
}

// flush makes f wait for every batch without a result.
func (q *queue) flush(f *flush) {
	q.mu.Lock()
	defer q.mu.Unlock()
	note := func(b *batch) {
		if !b.over {
			f.add()
			b.flush = true
			b.flushes = append(b.flushes, f)
		}
	}
	for _, b := range q.inFlight {
		note(b)
	}
	for _, b := range q.ready {
		note(b)
	}
	if q.open != nil {
		note(q.open)
	}
}

// spawn runs f on a goroutine that Close waits for. It does nothing if the producer has stopped.
func (p *Producer) spawn(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spawnLocked(f)
}

func (p *Producer) spawnLocked(f func()) {
	if !p.stopped.Load() {
		p.goroutines.Go(f)
	}
}

func (p *Producer) outstanding() int64 {
	_, messages := p.buffer.held()
	return messages
}

// Close stops accepting messages and waits for the results of the buffered ones. If ctx is done
// first, the remaining messages fail with [ErrClosed], and the returned error counts them. Like
// [Producer.Flush], Close also fails if messages without a callback have failed.
//
// Additional calls wait for the first one, up to their own deadline, and don't report those failed sends again. Do
// not call Close from a callback.
func (p *Producer) Close(ctx context.Context) error {
	if p.beginClose() {
		return p.endClose(p.awaitResults(ctx))
	}
	select {
	case <-p.ended:
		return p.closeErr
	case <-ctx.Done():
		return fmt.Errorf("pulsemq: close: another Close call is still waiting for %d messages: %w",
			p.outstanding(), ctx.Err())
	}
}

func (p *Producer) abandon() { _ = p.closeWithClient() }

// closeWithClient closes the producer within the client's flush timeout. A Close that is already running keeps its
// own deadline, and its caller gets the error.
func (p *Producer) closeWithClient() error {
	if !p.beginClose() {
		<-p.ended
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.client.config.flushTimeout)
	defer cancel()
	if p.outstanding() > 0 {
		_ = p.awaitResults(ctx) // endClose counts what is left
	}
	return p.endClose(fmt.Errorf("ClientFlushTimeout is %v: %w", p.client.config.flushTimeout, ErrClosed))
}

func (p *Producer) beginClose() (first bool) {
	p.closeOnce.Do(func() {
		first = true
		close(p.closing)
	})
	return first
}

// endClose completes all remaining batches and stops all goroutines.
func (p *Producer) endClose(err error) error {
	p.mu.Lock()
	p.stopped.Store(true)
	p.mu.Unlock()
	left := p.outstanding()
	p.unwatch()
	p.cancel()
	p.scheduler.end()
	p.mu.Lock()
	all := p.all
	p.mu.Unlock()
	for _, t := range all {
		for _, q := range *t.queues.Load() {
			q.mu.Lock()
			q.failEach(q.closed)
			q.mu.Unlock()
		}
	}
	p.deliverer.close()
	blocked := false
	select {
	case <-p.deliverer.callbacks.done:
	case <-time.After(closeGrace):
		blocked = true
		err = errors.Join(err,
			fmt.Errorf("pulsemq: close: a callback has been running for over %v; the remaining callbacks will run after it returns",
				closeGrace))
	}
	p.goroutines.Wait()
	p.client.leave(p)
	if err != nil && left > 0 {
		p.closeErr = fmt.Errorf("pulsemq: close: %d messages were not acknowledged: %w", left, err)
	} else if blocked {
		p.closeErr = err
	}
	defer close(p.ended)
	return errors.Join(p.closeErr, p.unreported.take())
}
