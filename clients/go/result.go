package pulsemq

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Durability is the guarantee that an acknowledgment gives.
type Durability = proto.Durability

// These are the durability levels. The topic setting "durability" selects one, and [Result] reports
// the level reached.
const (
	DurabilityNone  = proto.DurabilityNone  // accepted in memory
	DurabilityBatch = proto.DurabilityBatch // written; fsynced within flush.ms or flush.bytes
	DurabilitySync  = proto.DurabilitySync  // fsynced, on a majority of replicas if replicated
)

// OffsetUnknown is reported for a message whose offset the broker does not know, such as a retry of
// one that was stored long ago.
const OffsetUnknown int64 = -1

// Result describes where a message was stored.
type Result struct {
	Topic      string
	Partition  uint32
	Offset     int64     // OffsetUnknown only when Duplicate or Scheduled
	Timestamp  time.Time // the producer's or the broker's time, depending on the topic
	Durability Durability
	Duplicate  bool // already stored at Offset, by an earlier attempt or under the same ID
	Scheduled  bool // the message is delayed and has no partition or offset yet
}
