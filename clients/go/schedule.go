package pulsemq

import (
	"context"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
)

// deliverPartition is the header that fixes the partition of a scheduled message, which waits in
// the one partition of its topic's schedule topic. Without it the broker chooses as PartitionByKey
// does, among the partitions that there are when the message is due.
func deliverPartition(number uint32) proto.Header {
	return proto.Header{Key: []byte(proto.HeaderDeliverPartition),
		Value: strconv.AppendUint(nil, uint64(number), 10)}
}

// deliverPartitionBytes is more than that header takes.
const deliverPartitionBytes = headerBytesExtraMax + len(proto.HeaderDeliverPartition) + 10

// lookupScheduleTopic is where the scheduled messages of a topic are sent.
func (p *Producer) lookupScheduleTopic(ctx context.Context, of *producerTopic) (*producerTopic,
	error) {
	t, err := p.lookup(ctx, of.scheduleTopic)
	if err != nil && len(of.scheduleTopic) <= topicNameBytesMax {
		if code, _ := proto.CodeOf(err); code == ErrInvalidName { // an older broker's word for it
			return nil, errNoAttributes
		}
	}
	return t, err
}

const topicNameBytesMax = 249
