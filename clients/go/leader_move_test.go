package pulsemq

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// rejectOnce makes the first request of a command fail with a backoff of an hour.
func rejectOnce(c *fakebroker.Cluster, command proto.Command) *atomic.Bool {
	var rejected atomic.Bool
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		if m.Command() != command || rejected.Swap(true) {
			return fakebroker.Fault{}
		}
		return fakebroker.Fault{Reject: &proto.Error{Code: ErrShuttingDown, WaitMs: millis(time.Hour)}}
	})
	return &rejected
}

func TestANewerLeaderEndsTheBackoff(t *testing.T) {
	for command, use := range map[proto.Command]func(*testing.T, *Client) error{
		proto.CommandProduce: func(t *testing.T, c *Client) error { return sendToPartition(t, producer(t, c), 0) },
		proto.CommandSubscribe: func(t *testing.T, c *Client) error {
			k, err := c.NewConsumer(ConsumerMode(ConsumerPush))
			if err == nil {
				err = k.AssignPartition(within(t), "t", 0, StartEarliest())
			}
			if err == nil {
				_, err = k.Poll(within(t))
			}
			return err
		},
		proto.CommandLease: func(t *testing.T, c *Client) error {
			q, err := c.NewQueueConsumer("workers", QueueTopics("t"))
			if err == nil {
				_, err = q.Poll(within(t))
			}
			return err
		},
	} {
		t.Run(command.String(), func(t *testing.T) {
			c := fake(t, 2)
			client := connect(t, c)
			queued(t, c, client, "t", 1, 1)
			rejected := rejectOnce(c, command)
			ended := make(chan error, 1)
			go func() { ended <- use(t, client) }()
			until(t, "a rejection", rejected.Load)
			c.MoveLeader("t", 0, 2)
			until(t, "the client knows the new leader", func() bool {
				client.cluster.RefreshLater("t")
				return client.cachedLeader(partKey{"t", 0}).Leader == 2
			})
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}

// The worker has an ack left over from its last connection, and still has the stopped leader in its cache.
func TestAWorkerSendsTheAcksOfARevokedPartition(t *testing.T) {
	c := fake(t, 2)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	q := queueConsumer(t, client)
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	q.cancel() // no heartbeat may bring the partition back
	c.Node(1).Stop()
	until(t, "the connection is lost", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return m.adrift
	})
	m.Ack()
	q.apply(&proto.GroupAssignment{})
	c.MoveLeader("jobs", 0, 2)
	until(t, "the new leader gets the ack", func() bool { return c.Requests(proto.CommandSettle) > 0 })
	if err := c.Node(1).Start("127.0.0.1:0"); err != nil { // it may be the coordinator, which Close needs
		t.Fatal(err)
	}
}
