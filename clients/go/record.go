package pulsemq

import (
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// TimestampType identifies whose clock set a message's timestamp.
type TimestampType = proto.TimestampType

// These are the timestamp types.
const (
	TimestampCreate = proto.TimestampCreate // set by the producer
	TimestampAppend = proto.TimestampAppend // set by the broker when it stored the message
)

// Record is a consumed message. Unless [ConsumerReuse] is set, its bytes are never overwritten, so
// you can keep it. A retained Record pins the buffer that it arrived in (up to about 1 MiB); use
// [Record.Clone] for long-lived ones.
type Record struct {
	Topic         string
	Partition     uint32
	Offset        int64
	LeaderEpoch   int32 // epoch of the leader that stored it
	Timestamp     time.Time
	TimestampType TimestampType
	Key           []byte // nil when null
	Value         []byte // nil when null
	Headers       []Header
}

// Clone returns a deep copy of the record.
func (r *Record) Clone() Record {
	c := *r
	c.Key, c.Value = slices.Clone(r.Key), slices.Clone(r.Value)
	c.Headers = append([]Header(nil), r.Headers...)
	for i := range c.Headers {
		c.Headers[i].Value = slices.Clone(c.Headers[i].Value)
	}
	return c
}

// ApplicationHeaders returns the record's headers without the reserved ones, so that it can be sent again.
func (r *Record) ApplicationHeaders() []Header {
	return slices.DeleteFunc(slices.Clone(r.Headers), func(h Header) bool {
		return strings.HasPrefix(h.Key, HeaderPrefixReserved)
	})
}
