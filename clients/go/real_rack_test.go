package pulsemq_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// countedConn counts the bytes that are read. It embeds a TCPConn to keep vectored writes. The race detector
// records a plain write's access only after the call, when the response may have freed the batch already.
type countedConn struct {
	*net.TCPConn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

// Consumers get all partitions from the node in their rack, and from the leaders when it is gone.
func TestClusterReadsInTheRack(t *testing.T) {
	t.Parallel()
	const partitions, recordBytes = 3, 32 << 10
	c := processtest.NewCluster(t, 3, clusterSettings...)
	nodes := c.Nodes
	for i, n := range nodes {
		n.Set(fmt.Sprintf("broker.rack=zone%d", i))
	}
	c.Start()
	var far atomic.Int64
	client, err := pulsemq.Connect(within(t), nodes[0].Clients,
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil && address != nodes[2].Clients {
				c = countedConn{c.(*net.TCPConn), &far}
			}
			return c, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	createTopic(t, client, "orders", partitions)
	producer, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	var consumers []*pulsemq.Consumer
	for _, mode := range []pulsemq.ConsumerModeKind{pulsemq.ConsumerPull, pulsemq.ConsumerPush} {
		k, err := client.NewConsumer(pulsemq.ConsumerRack("zone2"), pulsemq.ConsumerMode(mode))
		if err == nil {
			err = k.AssignTopic(within(t), "orders", pulsemq.StartEarliest())
		}
		if err != nil {
			t.Fatal(err)
		}
		consumers = append(consumers, k)
	}
	// round passes a record through each partition, and says whether none has left the rack.
	round := func() bool {
		far.Store(0)
		for number := range uint32(partitions) {
			sent, err := producer.Send(within(t), &pulsemq.Message{Topic: "orders",
				Partition: pulsemq.PartitionNumber(number), Value: make([]byte, recordBytes)})
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range consumers {
				got, err := k.Poll(within(t))
				if err != nil || len(got) != 1 || got[0].Partition != number ||
					got[0].Offset != sent.Offset {
					t.Fatalf("%d records for %+v, %v", len(got), sent, err)
				}
			}
		}
		return far.Load() < recordBytes
	}
	for ctx := within(t); !round(); {
		if ctx.Err() != nil {
			t.Fatal("records go on coming from other racks")
		}
	}
	if nodes[2].Crash(); round() {
		t.Error("records have come, and from nowhere")
	}
}
