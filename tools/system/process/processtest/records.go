package processtest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RecordBytes is the size of a numbered record's value. The value is incompressible and depends on the
// record's offset, so a reader can check it without knowing what was sent.
const RecordBytes = 16 << 10

func numberedValue(offset int64) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(offset))
	value := make([]byte, RecordBytes)
	_, _ = rand.NewChaCha8(seed).Read(value)
	return value
}

// ProduceNumbered appends the numbered records [from, next) to a topic with one partition.
func ProduceNumbered(ctx context.Context, client *pulsemq.Client, topic string, from, next int64) error {
	producer, err := client.NewProducer(pulsemq.ProducerBatchBytes(256<<10), pulsemq.ProducerBufferBytes(4<<20))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for offset := from; offset < next && err == nil; offset++ {
		err = producer.SendAsync(ctx, &pulsemq.Message{Topic: topic, Value: numberedValue(offset)},
			func(_ pulsemq.Result, err error) {
				if err != nil {
					cancel(err)
				}
			})
	}
	return errors.Join(err, producer.Close(ctx), context.Cause(ctx))
}

// CheckNumbered returns an error unless a record is the numbered record for an offset.
func CheckNumbered(r *pulsemq.Record, offset int64) error {
	if r.Offset != offset {
		return fmt.Errorf("got offset %d, want %d", r.Offset, offset)
	}
	if !bytes.Equal(r.Value, numberedValue(offset)) {
		return fmt.Errorf("offset %d has the wrong value", offset)
	}
	return nil
}

// ReadNumbered reads the numbered records [from, next) from a topic with one partition. It stops at the
// first error, and returns the offset after the last correct record.
func ReadNumbered(ctx context.Context, client *pulsemq.Client, topic string, from, next int64,
	options ...pulsemq.ConsumerOption) (int64, error) {
	consumer, err := client.NewConsumer(options...)
	if err != nil {
		return from, err
	}
	defer consumer.Close()
	if err := consumer.AssignPartition(ctx, topic, 0, pulsemq.StartOffset(from)); err != nil {
		return from, err
	}
	for from < next {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return from, fmt.Errorf("read offset %d: %w", from, err)
		}
		for i := range records[:min(int64(len(records)), next-from)] {
			if err := CheckNumbered(&records[i], from); err != nil {
				return from, err
			}
			from++
		}
	}
	return from, nil
}
