package diskfault

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// model is what the broker has told the clients.
type model struct {
	topics    []*topic
	clusterID string
	sent      int64 // the number of messages
}

// topic has one partition.
type topic struct {
	name              string
	id                [16]byte
	compacted, tiered bool
	deleted           bool

	messages  []message // the acknowledged ones, in order
	start     int64     // the log start offset
	committed int64     // the offset of its consumer group, or 0
	jobs      map[int64]proto.JobState
	// lost is set if the scene has destroyed messages on purpose. They must be reported as corrupt, and all others must remain.
	lost proto.DamagedRange
}

// message is identified by its number, which determines its ID, its timestamp and its value.
type message struct {
	number int64
	key    string
	bytes  int   // of the value; 0 for a tombstone
	offset int64 // forwarded, if the broker has written the message to this topic
	hasID  bool
}

// forwarded is the offset of dead letters and of delayed messages, which no client is told.
const forwarded = -1

// firstTimestamp is a little before any simulation begins.
const firstTimestamp = 1_767_000_000_000

func (m message) id() []byte       { return fmt.Append(nil, "id-", m.number) }
func (m message) timestamp() int64 { return firstTimestamp + m.number }

func (m message) value() []byte {
	if m.bytes == 0 {
		return nil
	}
	value := make([]byte, m.bytes)
	for i := 0; i+8 <= len(value); i += 8 {
		binary.BigEndian.PutUint64(value[i:], uint64(m.number))
	}
	return value
}

func (m message) record(headers []proto.Header) *proto.Record {
	return &proto.Record{Timestamp: m.timestamp(), Key: []byte(m.key), Value: m.value(), Headers: headers}
}

func (m message) String() string {
	return fmt.Sprintf("message %d (key %s, offset %d)", m.number, m.key, m.offset)
}

func (m *model) clone() *model {
	c := &model{sent: m.sent, clusterID: m.clusterID}
	for _, t := range m.topics {
		copied := *t
		copied.messages, copied.jobs = slices.Clone(t.messages), maps.Clone(t.jobs)
		c.topics = append(c.topics, &copied)
	}
	return c
}

func (m *model) topic(name string) *topic {
	return m.topics[slices.IndexFunc(m.topics, func(t *topic) bool { return t.name == name })]
}

// newMessages returns messages with the keys prefix0, prefix1 and so on.
func (m *model) newMessages(prefix string, count, bytes int) (list []message) {
	for i := range count {
		m.sent++
		list = append(list, message{number: m.sent, key: fmt.Sprint(prefix, i), bytes: bytes, hasID: true})
	}
	return list
}

func (t *topic) group() string { return "group-" + t.name }

// end returns the offset after the last message.
func (t *topic) end() int64 { return t.messages[len(t.messages)-1].offset + 1 }

// retained returns the messages that a consumer must get. For a compacted topic, those are the latest values.
func (t *topic) retained() []message {
	latest := map[string]int64{}
	for _, m := range t.messages {
		latest[m.key] = m.number
	}
	return slices.DeleteFunc(slices.Clone(t.messages), func(m message) bool {
		return m.offset != forwarded && m.offset < t.start || t.lost.BaseOffset <= m.offset && m.offset < t.lost.NextOffset ||
			t.compacted && (latest[m.key] != m.number || m.bytes == 0)
	})
}
