package pulsemq_test

import (
	"context"
	"math"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// listingCounter is a connection that counts the listings that a cluster would confirm with its controller.
type listingCounter struct {
	net.Conn
	count   *atomic.Int32
	partial []byte // the start of a frame
}

func (c *listingCounter) Write(b []byte) (int, error) {
	c.partial = append(c.partial, b...)
	for len(c.partial) >= proto.FrameHeaderBytes {
		h, _, err := proto.DecodeFrameHeader(c.partial, math.MaxInt32)
		if err != nil {
			return 0, err
		}
		end := proto.FrameHeaderBytes + int(h.PayloadBytes())
		if end > len(c.partial) {
			break
		}
		if m := proto.NewRequest(h.Command); !h.Answer && m.Decode(c.partial[proto.FrameHeaderBytes:end]) == nil && needsController(m) {
			c.count.Add(1)
		}
		c.partial = c.partial[end:]
	}
	return c.Conn.Write(b)
}

func needsController(m proto.Message) bool {
	switch m := m.(type) {
	case *proto.MetadataRequest:
		return m.Complete
	case *proto.DescribeQueueConfigRequest:
		return m.Group == ""
	case *proto.DescribeAccessRequest:
		return !m.CallerOnly
	}
	return false
}

func TestStartupMakesNoListingThatNeedsAController(t *testing.T) {
	t.Parallel()
	var listings atomic.Int32
	ctx := within(t)
	client := processtest.Connect(t, processtest.Start(t).Clients, pulsemq.ClientDial(
		func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return &listingCounter{Conn: conn, count: &listings}, err
		}))
	for range 2 { // the queue exists the second time
		if _, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "jobs"}); err != nil {
			t.Fatal(err)
		}
	}
	if n := listings.Swap(0); n != 0 {
		t.Errorf("CreateQueue made %d listings that need a controller", n)
	}

	if _, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "events"}); err != nil {
		t.Fatal(err)
	}
	consumer, err := client.NewGroupConsumer("audit", pulsemq.GroupPattern("event.*"), pulsemq.GroupStart(pulsemq.StartLatest()))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close(ctx)
	for len(consumer.Assignment()) == 0 {
		if ctx.Err() != nil {
			t.Fatal("the consumer got no partitions")
		}
		poll, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		_, _ = consumer.Poll(poll) // it times out, because the topic is empty
		cancel()
	}
	if n := listings.Swap(0); n != 0 {
		t.Errorf("the consumer made %d listings that need a controller", n)
	}

	if _, err := client.Admin().ListTopics(ctx); err != nil || listings.Load() != 1 {
		t.Errorf("ListTopics returned %v after %d confirmed listings, want 1", err, listings.Load())
	}
}
