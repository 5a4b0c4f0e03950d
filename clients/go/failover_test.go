package pulsemq

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
)

// replicatedFake has three nodes and a topic t, whose partition 0 is led by node 1.
func replicatedFake(t *testing.T) *fakebroker.Cluster {
	c := fake(t, 3)
	c.Replicate()
	c.Create("t", 3)
	return c
}

func sendToPartition(t *testing.T, p *Producer, partition uint32) error {
	_, err := p.Send(within(t), &Message{Topic: "t", Partition: PartitionNumber(partition)})
	return err
}

// The client would wait for an hour before it dials again, so only news from the others can help.
func TestCallsWaitForTheNextLeader(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *Client) error{
		"send": func(t *testing.T, c *Client) error {
			return sendToPartition(t, producer(t, c), 0)
		},
		"offsets": func(t *testing.T, c *Client) error {
			found, err := c.Admin().ListOffsets(within(t), "t", OffsetLatest(), 0)
			if err != nil {
				return err
			}
			return found[0].Err
		},
		"trim": func(t *testing.T, c *Client) error {
			_, err := c.Admin().DeleteRecords(within(t), "t", 0, BeforeHighWatermark)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := replicatedFake(t)
			c.Node(1).Stop()
			client := connect(t, c, ClientReconnect(time.Hour, time.Hour))
			ended := make(chan error, 1)
			go func() { ended <- call(t, client) }()
			until(t, "the client watches the others", func() bool {
				return c.Node(2).Sessions() > 0 && c.Node(3).Sessions() > 0
			})
			c.MoveLeader("t", 0, 2)
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}

// Neither keepalive nor request timeout would end the connection within the test's time.
func TestClientAbandonsAnUnresponsiveLeader(t *testing.T) {
	c := replicatedFake(t)
	p := producer(t, connect(t, c, ClientKeepalive(8*time.Second)))
	if err := sendToPartition(t, p, 0); err != nil {
		t.Fatal(err)
	}
	c.Node(1).Stall()
	defer c.Node(1).Resume()
	c.MoveLeader("t", 0, 2)
	if err := sendToPartition(t, p, 0); err != nil {
		t.Error(err)
	}
}

// The client reaches nothing but one address, which leads to each node in turn.
func TestBrokersBehindOneLoadBalancer(t *testing.T) {
	const balancer = "balancer.invalid:9090"
	c := replicatedFake(t)
	var turn atomic.Uint32
	client, err := Connect(within(t), balancer, ClientDial(
		func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != balancer {
				return nil, errors.New("no route")
			}
			return new(net.Dialer).DialContext(ctx, network, c.Node(1+turn.Add(1)%3).Address())
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	p := producer(t, client)
	for _, partition := range []uint32{0, 2, 1} {
		if err := sendToPartition(t, p, partition); err != nil {
			t.Error(err)
		}
	}
}
