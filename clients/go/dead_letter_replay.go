package pulsemq

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// ReplayDeadLetter sends a waiting message in a dead-letter topic back to the group in which it failed,
// exactly once. It reports false if the message is not waiting. With again, it sends the message whatever its
// state. The broker must be at feature level 9.
//
// It fails if neither the message's original topic nor its group uses this dead-letter topic, or if the group
// no longer consumes that topic. From release 0.8 on, the broker returns [ErrInvalidRequest] if the message could make
// retention.bytes delete unfinished jobs, or would replace a newer value in a compacted topic. It then stays waiting.
func (a *Admin) ReplayDeadLetter(ctx context.Context, topic string, partition uint32, offset int64,
	again bool) (bool, error) {
	r, err := a.readRecord(ctx, topic, partition, offset)
	if err != nil {
		return false, err
	}
	m, origin, err := replayOf(r)
	if err != nil {
		return false, err
	}
	// Anyone who may write to the dead-letter topic can make a message name any topic.
	d, err := a.DescribeTopic(ctx, m.Topic)
	if err != nil {
		return false, err
	}
	if settingsOf(&d)[proto.TopicConfigDeadLetterTopic] != topic {
		group, err := a.groupSettings(ctx, m.ReplayGroup)
		if err != nil {
			return false, err
		}
		if group[proto.TopicConfigDeadLetterTopic] != topic {
			return false, ErrInvalidRequest.Errorf("the message came from topic %q, which does not use %s as its dead-letter topic, and neither does group %q",
				m.Topic, topic, m.ReplayGroup)
		}
	}
	if int64(origin) < int64(len(d.Partitions)) {
		m.Partition = PartitionNumber(origin)
	}
	if err := a.requireGroup(ctx, m.ReplayGroup, m.Topic); err != nil && !errors.Is(err, ErrNotAllowed) {
		return false, err
	}
	sent, err := a.ReplayDeadLettersAs(ctx, topic, partition, map[int64]*Message{offset: m}, again)
	return len(sent) > 0, err
}

// requireGroup fails unless a group reads a topic, as a queue group or as a consumer group.
func (a *Admin) requireGroup(ctx context.Context, group, topic string) error {
	if queue, err := a.DescribeQueueIn(ctx, group, topic); err != nil || len(queue) > 0 {
		return err
	}
	if offsets, err := a.GroupOffsetsIn(ctx, group, topic); err != nil || len(offsets) > 0 {
		return err
	}
	return ErrUnknownGroup.Errorf("the message failed in group %q, which no longer consumes topic %s; start its workers first",
		group, topic)
}

// ReplayDeadLettersAs replays up to 1,000 messages of a dead-letter topic's partition in one transaction. The
// map has the message to send for each offset. Unless again is set, it skips those that are not waiting. It
// returns the offsets that it has sent, in order.
func (a *Admin) ReplayDeadLettersAs(ctx context.Context, topic string, partition uint32,
	messages map[int64]*Message, again bool) (sent []int64, err error) {
	return a.ReplayDeadLettersWith(ctx, topic, partition, messages, ReplayOptions{Again: again})
}

// ReplayOptions configures [Admin.ReplayDeadLettersWith].
type ReplayOptions struct {
	// Again also sends the messages that are not waiting.
	Again bool

	// Force skips the broker's checks, so the replay can delete unfinished jobs and replace newer values.
	Force bool

	// KeysFrom returns the offset up to which the caller has checked a compacted partition for newer values. The
	// broker checks the rest. If KeysFrom is nil, the broker reads the whole partition for each batch.
	KeysFrom func(topic string, partition uint32) int64
}

// checks returns the field that marks a batch as a replay, or nil if o is nil.
func (o *ReplayOptions) checks(key partKey) *proto.ReplayChecks {
	if o == nil {
		return nil
	}
	checks := &proto.ReplayChecks{Force: o.Force}
	if o.KeysFrom != nil {
		checks.KeysFrom = o.KeysFrom(key.topic, key.number)
	}
	return checks
}

// ReplayDeadLettersWith is like [Admin.ReplayDeadLettersAs], with options. If the broker rejects one of the
// messages, none of them is sent.
func (a *Admin) ReplayDeadLettersWith(ctx context.Context, topic string, partition uint32,
	messages map[int64]*Message, options ReplayOptions) (sent []int64, err error) {
	c, offsets := a.client, slices.Sorted(maps.Keys(messages))
	request := proto.MarkDeadLettersRequest{Partition: partition, Again: options.Again}
	for _, offset := range offsets {
		if last := len(request.Ranges) - 1; last >= 0 && request.Ranges[last].NextOffset == offset {
			request.Ranges[last].NextOffset++
		} else {
			request.Ranges = append(request.Ranges,
				DeadLetterRange{BaseOffset: offset, NextOffset: offset + 1, State: DeadLetterReplayed})
		}
	}
	replay := func(tx *Tx) (err error) {
		if tx.name, err = c.txNames.take(ctx, c, 0); err != nil {
			return err
		}
		// The messages must not be written again under a new name, which would not have the marks.
		tx.flushed, tx.replay, request.Transaction = true, &options, new(tx.name.ref)
		marked, err := c.markDeadLetters(ctx, topic, request)
		for _, offset := range offsets {
			if err == nil && stateIn(marked, offset) != DeadLetterWaiting {
				sent, err = append(sent, offset), tx.Send(messages[offset])
			}
		}
		return err
	}
	// A failover or a lost connection can abort the transaction.
	for failures, began := 1, time.Now(); ; failures++ {
		if err = c.Transact(ctx, replay); err == nil {
			return sent, nil
		}
		if sent = nil; !brokerAborted(err) || time.Since(began) > c.config.requestTimeout {
			return nil, err
		}
		if !sleep(ctx, txBackoff.After(failures)) {
			return nil, err
		}
	}
}

// brokerAborted reports whether the broker ended a transaction, as opposed to rejecting its content.
func brokerAborted(err error) bool {
	if aborted, ok := errors.AsType[*abortedError](err); ok {
		err = aborted.cause
	}
	return nameRetired(err)
}

// readRecord reads the record at an offset.
func (a *Admin) readRecord(ctx context.Context, topic string, partition uint32, offset int64) (*Record, error) {
	consumer, err := a.client.NewConsumer(ConsumerStopAtStableOffset(), ConsumerFetchRecords(1))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	if err := consumer.AssignPartition(ctx, topic, partition, StartOffset(offset)); err != nil {
		return nil, err
	}
	records, err := consumer.Poll(ctx)
	if err != nil && !errors.Is(err, ErrEndOfLog) {
		return nil, err
	}
	if len(records) == 0 || records[0].Offset != offset {
		return nil, ErrOffsetOutOfRange.Errorf("topic %s has no message %d@%d", topic, partition, offset)
	}
	return &records[0], nil
}

// replayOf returns the message that replays a dead letter, and the partition in which it failed.
func replayOf(r *Record) (m *Message, partition uint32, _ error) {
	m = &Message{Key: r.Key, Value: r.Value, Priority: min(r.Priority(), proto.PriorityMax)}
	reserved := map[string]string{}
	for _, h := range r.Headers {
		if strings.HasPrefix(h.Key, "mq-") {
			reserved[h.Key] = string(h.Value)
		} else {
			m.Headers = append(m.Headers, h)
		}
	}
	number, numberErr := strconv.ParseUint(reserved["mq-partition"], 10, 32)
	ms, timeErr := strconv.ParseUint(reserved["mq-timestamp"], 10, 63)
	m.Topic, m.ReplayGroup, m.Timestamp = reserved[proto.HeaderTopic], reserved[proto.HeaderGroup], time.UnixMilli(int64(ms))
	if m.Topic == "" || m.ReplayGroup == "" || numberErr != nil || timeErr != nil {
		return nil, 0, ErrInvalidRequest.Errorf("message %d@%d of topic %s has no valid dead-letter headers",
			r.Partition, r.Offset, r.Topic)
	}
	if id := r.ID(); len(id) <= proto.IDBytesMax {
		m.ID = id
	}
	return m, uint32(number), nil
}
