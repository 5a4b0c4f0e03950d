package pulsemq

import (
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Message is what a producer sends. Its bytes are copied before Send or SendAsync returns, so the
// message and its slices may be used again at once.
type Message struct {
	// Topic names the topic. It has to exist, unless the broker creates topics by itself.
	Topic string

	// Partition fixes the partition: PartitionNumber(3). The zero value leaves the choice to the
	// producer's partitioner.
	Partition PartitionChoice

	// Key and Value are any bytes. A nil slice is null, an empty one is empty: the two come back as
	// they were sent.
	Key   []byte
	Value []byte

	// Headers travel with the message in their order; several may have one name. Names that begin
	// with "mq-" are reserved and refused, but for those that a broker writes: a record that was
	// read, a dead letter for instance, can be sent again with its Headers, and what a broker wrote
	// about its past stays behind, as do the attributes that it had.
	Headers []Header

	// Timestamp is the message's own time, kept in milliseconds. The zero value means the time of
	// sending.
	Timestamp time.Time

	// The fields below are attributes, on which the broker acts: docs/queues.md. A batch with any
	// is not compressed, and fails with ErrUnsupportedVersion below feature level 3.

	// ID names the message, in at most 255 bytes. Of those with one id a partition stores the first
	// within the topic's dedup.window.ms. Without a key the id chooses the partition.
	ID string

	// DeliverAt is the time before which nobody gets the message. Delay says the same from its
	// arrival at the broker on. At most one of them is set.
	DeliverAt time.Time
	Delay     time.Duration

	// ExpiresAt is the time from which on nobody gets the message. TTL says the same from when it
	// is due, by this machine's clock. At most one of them is set.
	ExpiresAt time.Time
	TTL       time.Duration

	// Priority is for queue groups, from 0 to 3: higher goes first.
	Priority uint8
}

// Header is a name and a value. A nil value is null, which is not the same as empty.
type Header struct {
	Key   string
	Value []byte
}

// HeaderPrefixReserved begins the header names that applications cannot set.
const HeaderPrefixReserved = "mq-"

// writtenByBroker reports whether brokers give dead letters a header of this name.
func writtenByBroker(header string) bool {
	switch header {
	case "mq-topic", "mq-partition", "mq-offset", "mq-timestamp", "mq-group", "mq-attempts",
		"mq-reason", proto.HeaderSchedule:
		return true
	}
	return false
}

const (
	// messagePartBytesMax keeps every sum of lengths far from where a batch's 31-bit lengths end.
	messagePartBytesMax = 1 << 30

	// headerBytesExtraMax is more than a header takes beside its name and value.
	headerBytesExtraMax = 10
)

// PartitionChoice is a partition number, or no choice when it is zero.
type PartitionChoice struct {
	set    bool
	number uint32
}

// PartitionNumber chooses a partition. Numbers begin with 0.
func PartitionNumber(n uint32) PartitionChoice { return PartitionChoice{set: true, number: n} }

// Number is the partition chosen; false when none was.
func (p PartitionChoice) Number() (uint32, bool) { return p.number, p.set }

// validate refuses what no broker takes, and returns at least the bytes that the message will take
// in a batch.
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
