package pulsemq

import (
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
)

// deliverPartition returns the header that pins a scheduled message's destination partition. The
// message waits in the schedule topic's single partition. Without the header, the broker chooses
// like PartitionByKey, among the partitions that exist when the message is due.
func deliverPartition(number uint32) proto.Header {
	return proto.Header{Key: []byte(proto.HeaderDeliverPartition),
		Value: strconv.AppendUint(nil, uint64(number), 10)}
}

// deliverPartitionBytes is an upper bound on that header's size.
const deliverPartitionBytes = headerBytesExtraMax + len(proto.HeaderDeliverPartition) + 10
