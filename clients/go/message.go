package pulsemq

import (
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Message is a message to send. Send and SendAsync copy it, so you can reuse it and its slices as
// soon as they return.
type Message struct {
	// Topic is the destination. It must exist unless the broker creates topics automatically.
	Topic string

	// Partition selects a partition explicitly, as in PartitionNumber(3). If it is the zero value,
	// the producer's partitioner chooses.
	Partition PartitionChoice

	// Key and Value hold arbitrary bytes. A nil slice (null) and an empty slice are distinct, and
	// consumers receive them as they were sent.
	Key   []byte
	Value []byte

	// Headers keep their order, and names may repeat. The prefix "mq-" is reserved. The headers that a broker
	// adds are dropped, and so are the expiration time and the priority, with one warning. Other names, including
	// "mq-id", are rejected. To resend a consumed message, use [Record.ApplicationHeaders].
	Headers []Header

	// Timestamp is the message's event time, with millisecond precision. The zero value means the
	// time of sending.
	Timestamp time.Time

	// The fields below are attributes that the broker acts on (see docs/queues.md). A batch with
	// attributes is not compressed.

	// ID is a deduplication ID of up to 255 bytes. A partition drops messages that repeat an ID
	// within the topic's dedup.window.ms. If there is no key, the ID selects the partition.
	ID string

	// DeliverAt holds the message back until the given time. Delay holds it back for a duration
	// after it reaches the broker. Set at most one of them.
	DeliverAt time.Time
	Delay     time.Duration

	// ExpiresAt is the time after which the message is no longer delivered. TTL sets that time
	// relative to the delivery time, using the producer's clock. Set at most one of them.
	ExpiresAt time.Time
	TTL       time.Duration

	// Priority ranges from 0 to 3. Queue groups deliver higher priorities first.
	Priority uint8

	// ReplayGroup is for tools that replay dead-lettered jobs. If it is set, other queue groups
	// skip the message, and its ID is not deduplicated. Consumer groups still receive it.
	ReplayGroup string
}

// Header is a message header. A nil value (null) is distinct from an empty one.
type Header struct {
	Key   string
	Value []byte
}

// HeaderPrefixReserved is the prefix of header names that applications cannot set.
const HeaderPrefixReserved = "mq-"

// writtenByBroker reports whether brokers give dead letters a header of this name.
func writtenByBroker(header string) bool {
	switch header {
	case "mq-topic", "mq-partition", "mq-offset", "mq-timestamp", "mq-group", "mq-attempts",
		"mq-reason", "mq-hops", proto.HeaderSchedule:
		return true
	}
	return false
}

const (
	// messagePartBytesMax keeps any sum of lengths well below a batch's 31-bit length limit.
	messagePartBytesMax = 1 << 30

	// headerBytesExtraMax is an upper bound on a header's size excluding its name and value.
	headerBytesExtraMax = 10
)

// PartitionChoice is an optional partition number. The zero value selects no partition.
type PartitionChoice struct {
	set    bool
	number uint32
}

// PartitionNumber selects partition n. Partitions are numbered from 0.
func PartitionNumber(n uint32) PartitionChoice { return PartitionChoice{set: true, number: n} }

// Number returns the selected partition, or false if none is selected.
func (p PartitionChoice) Number() (uint32, bool) { return p.number, p.set }

// validate rejects a message that no broker would accept, and returns an upper bound on its size in
// a batch.
func (m *Message) validate() (size int, err error) {
	if m.Topic == "" {
		return 0, ErrInvalidName.Errorf("the message has no topic")
	}
	if len(m.Key) > messagePartBytesMax || len(m.Value) > messagePartBytesMax {
		return 0, ErrBatchTooLarge.Errorf("a message for topic %q has a %d-byte key and a %d-byte value; the limit for each is %d bytes",
			m.Topic, len(m.Key), len(m.Value), messagePartBytesMax)
	}
	if !m.Timestamp.IsZero() && m.Timestamp.UnixMilli() < 0 {
		return 0, ErrInvalidTimestamp.Errorf("a message for topic %q has the timestamp %s, which is before 1970",
			m.Topic, m.Timestamp.UTC().Format(time.RFC3339))
	}
	size = recordBytesExtraMax + len(m.Key) + len(m.Value)
	for i := range m.Headers {
		h := &m.Headers[i]
		if strings.HasPrefix(h.Key, HeaderPrefixReserved) {
			if h.Key == proto.HeaderDelay || h.Key == proto.HeaderDeliverAt {
				return 0, ErrInvalidRequest.Errorf("header %q of a message for topic %q is reserved; set Delay or DeliverAt instead",
					h.Key, m.Topic)
			}
			if h.Key == proto.HeaderID {
				return 0, ErrInvalidRequest.Errorf("header %q of a message for topic %q is reserved; set the message's ID instead",
					h.Key, m.Topic)
			}
			if writtenByBroker(h.Key) || proto.IsAttribute(h.Key) {
				continue
			}
			return 0, ErrInvalidRequest.Errorf("header %q of a message for topic %q: the prefix %q is reserved; choose another name",
				h.Key, m.Topic, HeaderPrefixReserved)
		}
		size += headerBytesExtraMax + len(h.Key) + len(h.Value)
	}
	if size > messagePartBytesMax {
		return 0, ErrBatchTooLarge.Errorf("a message for topic %q is %d bytes; the limit is %d",
			m.Topic, size, messagePartBytesMax)
	}
	return size, nil
}
