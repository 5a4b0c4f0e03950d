package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// Consumer reads explicitly assigned partitions, without a consumer group. It does not commit
// offsets: to resume after a restart, store [Consumer.Positions] with your results. It is safe for
// concurrent use, but messages arrive in order only if a single goroutine polls.
type Consumer struct {
	subscriber
	config  consumerConfig
	unwatch func()

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	polling chan struct{} // holds a token while no Poll is running
	closing sync.Once     // a second Close waits for the first

	closed bool
	fatal  error // the credentials can't become valid again
	parts  map[partKey]*part
	// Partitions whose records a group's handler has.
	reserved map[partKey]bool
	// Topics whose new partitions are also read, with their original IDs.
	follow map[string][16]byte
	// Partitions with something to return, in turn order. See part.list.
	ready          []*part
	some           signal  // fires when ready or the end may have changed
	bytes          int64   // prefetched or requested
	fetches        int     // FETCH requests in flight
	hungry         []*part // partitions waiting for bytes or fetches to drop
	feeding        bool    // a hungry partition has the turn
	unpacking      *part   // Poll is decoding its first items without the lock
	creditWithheld bool    // a subscription waits until the buffer is no longer exceeded
	starved        bool    // a poll has found nothing, and nothing has arrived since
	batchBytes     int64   // the largest batch so far
	pausedAhead    bool    // paused partitions may hold some of bytes
	reuse          *reuse  // nil if the application owns records permanently
}

// partKey names a partition.
type partKey struct {
	topic  string
	number uint32
}

// NewConsumer creates a consumer with no partitions. Call [Consumer.AssignTopic] or
// [Consumer.AssignPartition] to start reading.
func (c *Client) NewConsumer(options ...ConsumerOption) (*Consumer, error) {
	return c.newConsumer("", options)
}

// newConsumer creates a plain consumer, or the one that reads for a group.
func (c *Client) newConsumer(group string, options []ConsumerOption) (*Consumer, error) {
	config := consumerConfigDefault()
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	k := &Consumer{
		config:   config,
		polling:  make(chan struct{}, 1),
		parts:    map[partKey]*part{},
		reserved: map[partKey]bool{},
		follow:   map[string][16]byte{},
	}
	if config.reuse {
		k.reuse = &reuse{bytesMax: config.bufferBytes}
	}
	k.polling <- struct{}{}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	k.open(c, group, conn.Backoff{Min: config.retryMin, Max: config.retryMax}, k.ctx)
	k.unwatch = c.cluster.Watch(k.learned)
	k.goroutines.Go(k.refresh)
	if !c.enter(k) {
		k.Close()
		return nil, ErrClosed
	}
	return k, nil
}

// AssignTopic starts reading every partition of a topic at the given position, including partitions
// that are already assigned. Partitions that are added to the topic later are read from the
// beginning. It blocks until the position is resolved or ctx is done.
func (k *Consumer) AssignTopic(ctx context.Context, topic string, from Start) error {
	return k.assign(ctx, topic, nil, from, true)
}

// AssignPartition starts reading one partition at the given position. It blocks until the position
// is resolved or ctx is done.
func (k *Consumer) AssignPartition(ctx context.Context, topic string, partition uint32,
	from Start) error {
	return k.assign(ctx, topic, []uint32{partition}, from, true)
}

// Seek moves to another position in a partition and discards messages that were prefetched from the
// old one. It also restarts a partition that an error stopped. It blocks until the position is
// resolved or ctx is done.
func (k *Consumer) Seek(ctx context.Context, topic string, partition uint32, to Start) error {
	return k.assign(ctx, topic, []uint32{partition}, to, false)
}

// assign resolves a start position to offsets and starts the partitions there.
func (k *Consumer) assign(ctx context.Context, topic string, numbers []uint32, from Start,
	add bool) error {
	if err := from.validate(); err != nil {
		return err
	}
	if topic == "" {
		return ErrInvalidName.Errorf("no topic was given")
	}
	whole := len(numbers) == 0
	if !add && !k.assigned(topic, numbers[0]) {
		return notAssigned(topic, numbers[0])
	}
	t, err := k.client.cluster.Refresh(ctx, topic)
	if err != nil {
		return wrapTopic(topic, err)
	}
	if whole {
		for n := range t.Partitions {
			numbers = append(numbers, uint32(n))
		}
	}
	for _, n := range numbers {
		if int(n) >= len(t.Partitions) {
			return partitionError(topic, n, len(t.Partitions))
		}
	}
	begin, err := k.offsets(ctx, topic, numbers, from)
	if err != nil {
		return err
	}
	end := make([]int64, len(numbers))
	if k.config.stopAtEnd {
		if end, err = k.ends(ctx, topic, numbers, begin); err != nil {
			return err
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return ErrClosed
	}
	if whole {
		k.follow[topic] = t.ID
	}
	for i, n := range numbers {
		p := k.parts[partKey{topic, n}]
		if p == nil {
			if !add {
				return notAssigned(topic, n)
			}
			p = k.newPart(topic, n)
		}
		p.start(t.ID, begin[i], from.kind == startEarliest)
		if k.config.stopAtEnd {
			p.end = end[i]
			if begin[i] > p.end {
				// The offset is past the end. Fetch anyway, so that the broker reports it.
				p.end = begin[i] + 1
			} else if begin[i] == p.end {
				k.some.fire()
			}
		}
	}
	return nil
}

func (k *Consumer) assigned(topic string, number uint32) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.parts[partKey{topic, number}] != nil
}

func notAssigned(topic string, number uint32) error {
	return ErrInvalidRequest.Errorf("partition %d of topic %q is not assigned to this consumer",
		number, topic)
}

// newPart is called with the lock held.
func (k *Consumer) newPart(topic string, number uint32) *part {
	p := &part{partitionBase: partitionBase{topic: topic, number: number}, consumer: k,
		position: -1, highWatermark: -1, end: -1}
	k.parts[partKey{topic, number}] = p
	return p
}

// removePart is called with the lock held.
func (k *Consumer) removePart(p *part) {
	p.discard()
	p.removed = true
	delete(k.parts, p.key())
}

// offsets resolves a start position to an offset in each partition. It retries retriable errors
// until ctx ends.
func (k *Consumer) offsets(ctx context.Context, topic string, numbers []uint32, at Start) ([]int64,
	error) {
	found := make([]int64, len(numbers))
	spec := OffsetEarliest()
	switch at.kind {
	case startOffset:
		return slices.Repeat([]int64{at.offset}, len(numbers)), nil
	case startLatest:
		spec = OffsetLatest()
	case startActualEnd:
		spec = OffsetSpec{kind: proto.OffsetKindLatest, actual: true}
	case startTime:
		spec = OffsetSpec{kind: proto.OffsetKindTimestamp, ms: at.ms}
	}
	left := make([]int, len(numbers)) // indexes into found
	for i := range left {
		left[i] = i
	}
	var wait waitState
	for failures := 1; ; failures++ {
		ask := make([]uint32, len(left))
		for i, partition := range left {
			ask[i] = numbers[partition]
		}
		results, err := k.client.Admin().ListOffsets(ctx, topic, spec, ask...)
		var again, missing []int
		for i, r := range results {
			partition := left[i]
			switch {
			case r.Err != nil:
				again = append(again, partition)
				err = errors.Join(err, fmt.Errorf("partition %d: %w", r.Partition, r.Err))
			case r.Offset < 0:
				missing = append(missing, partition)
			default:
				found[partition] = r.Offset
			}
		}
		if err == nil {
			if len(missing) == 0 {
				k.client.waits.resumed(&wait)
				return found, nil
			}
			// No record is that recent, so start at the end. Records appended later are read even
			// if their timestamps are earlier.
			left, spec = missing, OffsetLatest()
			continue
		}
		deleted := k.config.stopAtEnd && len(results) == 0 && errors.Is(err, ErrUnknownTopic) // it has no end to wait for
		if ctx.Err() != nil || deleted || !Retriable(err) && !staleMetadata(err) {
			return nil, wrapTopic(topic, err)
		}
		if len(again) > 0 && len(missing) == 0 {
			left = again
		}
		k.client.waits.retrying(&wait, k.consuming(topic), err, k.backoff.AtMax(failures))
		if !sleep(ctx, k.backoff.After(failures)) {
			return nil, wrapTopic(topic, errors.Join(ctx.Err(), err))
		}
	}
}

// Unassign stops reading a partition and discards its prefetched messages.
func (k *Consumer) Unassign(topic string, partition uint32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.parts[partKey{topic, partition}]; p != nil {
		k.removePart(p)
		k.some.fire()
	}
}

// UnassignTopic stops reading all current and future partitions of a topic.
func (k *Consumer) UnassignTopic(topic string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.follow, topic)
	for key, p := range k.parts {
		if key.topic == topic {
			k.removePart(p)
		}
	}
	k.some.fire()
}

// Pause stops returning a partition's messages until [Consumer.Resume] is called. Prefetched
// messages are kept unless other partitions need the buffer space, in which case they are fetched
// again later.
func (k *Consumer) Pause(topic string, partition uint32) error {
	return k.pause(topic, partition, true)
}

// Resume resumes a paused partition.
func (k *Consumer) Resume(topic string, partition uint32) error {
	return k.pause(topic, partition, false)
}

func (k *Consumer) pause(topic string, number uint32, paused bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.parts[partKey{topic, number}]
	if p == nil {
		return notAssigned(topic, number)
	}
	p.paused = paused
	k.checkPaused()
	if !paused {
		p.list()
		k.scheduler.look(p)
	}
	k.feed()
	return nil
}

// PartitionPosition is a consumer's position in a partition.
type PartitionPosition struct {
	Topic         string
	Partition     uint32
	Position      int64 // offset of the next record that Poll returns
	HighWatermark int64 // as of the last response; -1 before the first
	Paused        bool
	Stopped       bool // true while the partition is stopped after a PartitionError
}

// Lag returns the number of offsets between the position and the high watermark, or -1 if it is not
// known yet.
func (p PartitionPosition) Lag() int64 {
	if p.HighWatermark < 0 {
		return -1
	}
	return max(p.HighWatermark-p.Position, 0)
}

// Positions returns the position in each assigned partition, sorted by topic and partition.
func (k *Consumer) Positions() []PartitionPosition {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]PartitionPosition, 0, len(k.parts))
	for _, p := range k.parts {
		all = append(all, PartitionPosition{Topic: p.topic, Partition: p.number,
			Position:      p.position,
			HighWatermark: p.highWatermark, Paused: p.paused, Stopped: p.stopped || p.interruption.active()})
	}
	slices.SortFunc(all, func(a, b PartitionPosition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// Buffered returns the number of prefetched bytes, before decompression.
func (k *Consumer) Buffered() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	var n int64
	for _, p := range k.parts {
		n += p.bytes
	}
	return n
}

// learned is called with newer metadata, which may include new partitions.
func (k *Consumer) learned(t *cluster.Topic) {
	k.mu.Lock()
	defer k.mu.Unlock()
	wakeBackoffs(&k.subscriber, k.parts, t)
	if k.closed || k.follow[t.Name] != t.ID {
		return
	}
	for n := range t.Partitions {
		if k.parts[partKey{t.Name, uint32(n)}] == nil && !k.config.stopAtEnd {
			k.newPart(t.Name, uint32(n)).start(t.ID, 0, true)
		}
	}
}

// refresh periodically refreshes the metadata of the consumed topics. Pushed partitions would never
// request it themselves.
func (k *Consumer) refresh() {
	ticker := time.NewTicker(k.client.config.metadataAge)
	defer ticker.Stop()
	for waitFor(k.ctx, ticker.C) == nil {
		k.mu.Lock()
		topics := map[string]bool{}
		for key := range k.parts {
			topics[key.topic] = true
		}
		k.mu.Unlock()
		for topic := range topics {
			k.client.cluster.RefreshLater(topic)
		}
	}
}

// Close stops the consumer and waits for it to shut down. A blocked Poll returns [ErrClosed]. It is
// safe to call Close more than once.
func (k *Consumer) Close() error {
	k.closing.Do(k.close)
	return nil
}

func (k *Consumer) close() {
	k.mu.Lock()
	for _, s := range k.subscriptions {
		s.close()
	}
	for _, p := range k.parts {
		k.removePart(p)
	}
	k.closed = true
	k.some.fire()
	k.mu.Unlock()
	k.unwatch()
	k.cancel()
	k.scheduler.end()
	k.goroutines.Wait()
	k.client.leave(k)
}

// abandon closes the consumer when its client is closed.
func (k *Consumer) abandon() { k.Close() }

// startAt starts a partition at a group's committed offset. The leader epoch of the preceding
// record lets the broker detect that the log has diverged. end is where ConsumerStopAtEnd stops.
func (k *Consumer) startAt(key partKey, id TopicID, at handedOut, end int64, paused bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return
	}
	p := k.parts[key]
	if p == nil {
		p = k.newPart(key.topic, key.number)
	}
	p.paused = paused
	p.start(id, at.offset, false)
	p.positionEpoch, p.nextEpoch = at.epoch, at.epoch
	if k.config.stopAtEnd {
		p.end = max(end, at.offset)
		k.some.fire()
	}
}
