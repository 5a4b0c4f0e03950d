package pulsemq

import (
	"context"
	"errors"
	"sync"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/reply"
)

// replyReader passes the replies in one partition to their requests, until an error stops the partition.
type replyReader struct {
	consumer *Consumer
	ended    chan struct{} // closed when reading has stopped; see err
	err      error

	mu    sync.Mutex
	inbox *reply.Inbox[chan Record]
}

// readReplies starts reading at the end of a random partition of the topic.
func (c *Client) readReplies(ctx context.Context, topic string) (*replyReader, error) {
	t, err := c.cluster.Refresh(ctx, topic)
	if err != nil {
		return nil, wrapTopic(topic, err)
	}
	consumer, err := c.NewConsumer(ConsumerReset(ConsumerResetEarliest), ConsumerSkipCorrupt(true))
	if err != nil {
		return nil, err
	}
	partition := PartitionAtRandom(nil, uint32(len(t.Partitions)))
	if err := consumer.AssignPartition(ctx, topic, partition, StartLatest()); err != nil {
		consumer.Close()
		return nil, err
	}
	r := &replyReader{consumer: consumer, ended: make(chan struct{}), inbox: reply.NewInbox[chan Record](topic, partition)}
	go r.read()
	return r, nil
}

// expect registers a request, and returns the headers that direct its reply here.
func (r *replyReader) expect(id string, replied chan Record) []proto.Header {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inbox.Expect(id, replied)
}

func (r *replyReader) forget(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inbox.End(id)
}

func (r *replyReader) read() {
	defer close(r.ended)
	defer r.consumer.Close()
	for {
		records, err := r.consumer.Poll(context.Background())
		var partition *PartitionError
		if err != nil && (!errors.As(err, &partition) || partition.Stopped) {
			r.err = err
			return
		}
		for i := range records {
			r.mu.Lock()
			replied, found := r.inbox.Match(records[i].header)
			r.mu.Unlock()
			if found {
				replied <- records[i].Clone()
			}
		}
	}
}

func (r *replyReader) close() {
	r.consumer.Close()
	<-r.ended
}
