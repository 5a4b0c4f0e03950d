package operate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ShownBytesMax limits the bytes of a record that a search shows.
const ShownBytesMax = 64 << 10

// Value represents bytes in JSON: as text if they are UTF-8, otherwise as Base64. Null sets neither
// field.
type Value struct {
	Text   *string `json:"value,omitempty" doc:"The value, if it is valid UTF-8. If both value and value_base64 are absent, the value is null."`
	Base64 []byte  `json:"value_base64,omitempty"`
}

// Bytes returns the value's bytes.
func (v Value) Bytes() []byte {
	if v.Text != nil {
		return append([]byte{}, *v.Text...)
	}
	return v.Base64
}

// Header is a header of a record.
type Header struct {
	Key string `json:"key"`
	Value
}

// Content is the part of a record that the producer supplies.
type Content struct {
	Key       *string `json:"key,omitempty" doc:"The key, if it is valid UTF-8. If both key and key_base64 are absent, the key is null."`
	KeyBase64 []byte  `json:"key_base64,omitempty"`
	Value
	Headers []Header `json:"headers,omitempty"`
}

// Message is a stored record in JSON.
type Message struct {
	Partition uint32    `json:"partition"`
	Offset    int64     `json:"offset"`
	Time      time.Time `json:"time"`
	Content
	ValueBytes int  `json:"value_bytes" doc:"The full size of the value in bytes."`
	Cut        bool `json:"cut,omitempty" doc:"True if the message was truncated to 64 KiB for display. The stored message is complete."`
}

// timeMax is the latest time that can be encoded in JSON.
var timeMax = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

func jsonTime(t time.Time) time.Time {
	return time.UnixMilli(min(t.UnixMilli(), timeMax.UnixMilli())).UTC()
}

// NewMessage copies up to room bytes of a record.
func NewMessage(r *pulsemq.Record, room int) Message {
	m := Message{Partition: r.Partition, Offset: r.Offset, Time: jsonTime(r.Timestamp),
		ValueBytes: len(r.Value)}
	take := func(b []byte) Value {
		text := b != nil && utf8.Valid(b)
		if len(b) > room {
			b, m.Cut = b[:room], true
		}
		if room -= len(b); text {
			return Value{Text: new(strings.ToValidUTF8(string(b), ""))}
		}
		return Value{Base64: bytes.Clone(b)}
	}
	key := take(r.Key)
	m.Key, m.KeyBase64 = key.Text, key.Base64
	for _, h := range r.Headers {
		if len(h.Key)+headerBytes > room {
			m.Cut = true
			break
		}
		room -= len(h.Key) + headerBytes
		m.Headers = append(m.Headers, Header{strings.Clone(h.Key), take(h.Value)})
	}
	m.Value = take(r.Value)
	return m
}

// headerBytes is the approximate memory size of an empty header.
const headerBytes = 64

func recordBytes(r *pulsemq.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + headerBytes
	}
	return size
}

// readRange calls each for a partition's records in [base, next), until it returns false. It skips
// records that are corrupt or have since been deleted, and doesn't wait for an open transaction.
func readRange(ctx context.Context, c *pulsemq.Client, topic string, partition uint32,
	base, next int64, each func(*pulsemq.Record) bool) error {
	return readRangeReporting(ctx, c, topic, partition, base, next, nil, each)
}

// readRangeReporting is like readRange, and calls skipped, unless it is nil, for the records that it skips.
func readRangeReporting(ctx context.Context, c *pulsemq.Client, topic string, partition uint32,
	base, next int64, skipped func(error), each func(*pulsemq.Record) bool) error {
	consumer, err := c.NewConsumer(pulsemq.ConsumerStopAtStableOffset(), pulsemq.ConsumerSkipCorrupt(true),
		pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest), pulsemq.ConsumerFetchWait(0),
		pulsemq.ConsumerFetchRecords(int(min(max(next-base, 1), 1<<20))),
		pulsemq.ConsumerBufferBytes(1<<20))
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := consumer.AssignPartition(ctx, topic, partition,
		pulsemq.StartOffset(base)); err != nil {
		return err
	}
	for r, err := range consumer.Records(ctx) {
		switch {
		case passedOver(err):
			if skipped != nil {
				skipped(err)
			}
		case err != nil:
			return withoutAdvice(err)
		case r.Offset < base, r.Offset >= next, !each(r), r.Offset == next-1:
			return nil
		}
	}
	return nil
}

// passedOver reports whether a consumer error is only a notice of skipped records. A batch that is
// too large to decompress is intact, so that is a real error.
func passedOver(err error) bool {
	about, is := errors.AsType[*pulsemq.PartitionError](err)
	return is && !about.Stopped && !errors.Is(err, pulsemq.ErrBatchTooLarge)
}

// withoutAdvice removes the advice to call Seek from a consumer's error. It is meant for the consumer's
// programmer, and not for the user who asked for the messages.
func withoutAdvice(err error) error {
	if e, is := errors.AsType[*pulsemq.PartitionError](err); is {
		return fmt.Errorf("topic %q partition %d at offset %d: %w", e.Topic, e.Partition, e.Base, e.Err)
	}
	return err
}

// readRecord returns the record at a position, or nil.
func readRecord(ctx context.Context, c *pulsemq.Client, at JobRef) (found *pulsemq.Record, err error) {
	err = readRange(ctx, c, at.Topic, at.Partition, at.Offset, at.Offset+1, func(r *pulsemq.Record) bool {
		found = r
		return false
	})
	return found, err
}

// GetRecord reads one record. It also finds a dead job that has moved to the archive.
func GetRecord(ctx context.Context, c *pulsemq.Client, topic string, partition uint32,
	offset int64) (*pulsemq.Record, error) {
	at := JobRef{topic, partition, offset}
	found, err := readRecord(ctx, c, at)
	if err == nil && found == nil {
		found, err = findInArchives(ctx, c, at)
	}
	if err == nil && found == nil {
		err = pulsemq.ErrOffsetOutOfRange.Errorf("partition %d has no message at offset %d",
			partition, offset)
	}
	return found, err
}
