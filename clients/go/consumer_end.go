package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// This file finds and detects the end for ConsumerStopAtEnd.

// ErrOpenTransaction accompanies the error of a Poll's context if a consumer with [ConsumerStopAtEnd] was
// waiting for a transaction to end.
var ErrOpenTransaction = errors.New("an open transaction blocks the remaining messages")

// fetchWaitBlocked is how long a fetch waits at the broker for a transaction to end. It is short, because
// other partitions may be waiting for their turn.
const fetchWaitBlocked = 100 * time.Millisecond

// ends returns where the consumer stops in partitions that start at begin. If it stops at the stable offset, a
// partition that starts inside an open transaction has nothing to read, so it ends at its start.
func (k *Consumer) ends(ctx context.Context, topic string, numbers []uint32, begin []int64) ([]int64, error) {
	if !k.config.stopAtStable {
		return k.offsets(ctx, topic, numbers, Start{kind: startActualEnd})
	}
	end, err := k.offsets(ctx, topic, numbers, StartLatest())
	var actual []int64
	for i := 0; i < len(end) && err == nil; i++ {
		if begin[i] > end[i] && actual == nil {
			actual, err = k.offsets(ctx, topic, numbers, Start{kind: startActualEnd})
		}
		if actual != nil && begin[i] <= actual[i] {
			end[i] = max(end[i], begin[i])
		}
	}
	return end, err
}

// findEnds sets where a group's new partitions end. A takeover's response has only the stable offset.
func (g *GroupConsumer) findEnds(ctx context.Context, got []taking) error {
	byTopic := map[string][]*taking{}
	for i := range got {
		t := &got[i]
		t.end = t.found.HighWatermark
		if config := &g.reader.config; config.stopAtEnd && !config.stopAtStable {
			byTopic[t.key.topic] = append(byTopic[t.key.topic], t)
		}
	}
	for topic, list := range byTopic {
		numbers := make([]uint32, len(list))
		for i, t := range list {
			numbers[i] = t.key.number
		}
		ends, err := g.reader.offsets(ctx, topic, numbers, Start{kind: startActualEnd})
		if err != nil {
			return err
		}
		for i, t := range list {
			t.end = ends[i]
		}
	}
	return nil
}

// atEnd reports whether every partition has been consumed to its end. A stopped partition counts as
// ended. The caller must hold the lock.
func (k *Consumer) atEnd() bool {
	for _, p := range k.parts {
		if !p.stopped && !p.ended && p.position < p.end || len(p.items) > 0 {
			return false
		}
	}
	return true
}

// blocked reports whether the partition has fetched everything that is readable, but has not reached its end.
func (p *part) blocked() bool {
	return p.highWatermark >= 0 && p.highWatermark <= p.next && p.next < p.end && !p.stopped && !p.ended
}

// explainWait adds a blocked partition, if there is one, to the error of a poll's context.
func (k *Consumer) explainWait(err error) error {
	if !k.config.stopAtEnd {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.parts {
		if p.blocked() {
			return fmt.Errorf("pulsemq: topic %q partition %d at offset %d: %w: %w", p.topic, p.number, p.highWatermark,
				ErrOpenTransaction, err)
		}
	}
	return err
}
