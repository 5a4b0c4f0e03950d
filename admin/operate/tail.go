package operate

import (
	"context"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Limits on each round of a tail. A topic that exceeds them is sampled.
const (
	tailRound    = 500 * time.Millisecond
	tailBytes    = 2 << 20
	tailMessages = 50
)

// Arrivals are the records of one round of a Tail.
type Arrivals struct {
	Items   []Message `json:"items"`
	Looked  int64     `json:"looked"`
	Sampled bool      `json:"sampled" doc:"True if messages arrived too fast to show them all, so the tail skipped to the end."`
}

// Tail follows the end of a topic.
type Tail struct {
	client    *pulsemq.Client
	topic     string
	partition int64
	filter    Filter
	consumer  *pulsemq.Consumer
}

// NewTail returns a Tail that starts at the end of the topic as of its return. It must be closed.
func NewTail(ctx context.Context, c *pulsemq.Client, topic string, partition int64,
	filter Filter) (*Tail, error) {
	t := &Tail{client: c, topic: topic, partition: partition, filter: filter}
	if err := t.toEnd(ctx); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *Tail) toEnd(ctx context.Context) error {
	t.Close()
	partitions, err := partitionsOf(ctx, t.client.Admin(), t.topic, t.partition)
	if err != nil {
		return err
	}
	t.consumer, err = t.client.NewConsumer(pulsemq.ConsumerMode(pulsemq.ConsumerPush),
		pulsemq.ConsumerBufferBytes(tailBytes), pulsemq.ConsumerSkipCorrupt(true),
		pulsemq.ConsumerReset(pulsemq.ConsumerResetLatest))
	for _, p := range partitions {
		if err == nil {
			err = t.consumer.AssignPartition(ctx, t.topic, p.Number,
				pulsemq.StartOffset(p.HighWatermark))
		}
	}
	return err
}

// Next waits for one round and returns the records that arrived during it.
func (t *Tail) Next(ctx context.Context) (Arrivals, error) {
	round, cancel := context.WithTimeout(ctx, tailRound)
	defer cancel()
	arrived, read := Arrivals{Items: []Message{}}, 0
	for r, err := range t.consumer.Records(round) {
		if passedOver(err) {
			continue
		}
		if err != nil {
			return arrived, withoutAdvice(err)
		}
		chosen := t.filter.Holds(r)
		if arrived.Sampled = read > tailBytes ||
			chosen && len(arrived.Items) == tailMessages; arrived.Sampled {
			break
		}
		arrived.Looked++
		if read += recordBytes(r); chosen {
			arrived.Items = append(arrived.Items, NewMessage(r, ShownBytesMax))
		}
	}
	if !arrived.Sampled && round.Err() == nil { // Records ends without an error when its client is closed
		return arrived, pulsemq.ErrClosed
	}
	if <-round.Done(); arrived.Sampled {
		return arrived, t.toEnd(ctx)
	}
	return arrived, ctx.Err()
}

// Close stops the tail.
func (t *Tail) Close() {
	if t.consumer != nil {
		t.consumer.Close()
		t.consumer = nil
	}
}
