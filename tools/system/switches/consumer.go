package main

import (
	"context"
	"errors"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// These are the kinds of client.
const (
	sdkKind              = "sdk"
	classicKind          = "classic"  // a Kafka consumer with the classic group protocol
	consumerProtocolKind = "consumer" // a Kafka consumer with the protocol of KIP-848
	workerKind           = "worker"
	shareKind            = "share"
)

var (
	consumerKinds = []string{sdkKind, classicKind, consumerProtocolKind}
	clientKinds   = []string{sdkKind, classicKind, consumerProtocolKind, workerKind, shareKind}
)

// workTime is how long a message takes, so that a demotion finds some in flight.
const workTime = 50 * time.Millisecond

// A consumer is one group's process at one site.
type consumer struct {
	group *group
	site  *site

	polling, alive context.Context // a clean stop ends the first, and a crash ends both
	stop, kill     func()
	done           chan struct{}
	// isPositioned reports whether it has chosen where to start in every partition.
	isPositioned func() bool
}

func (g *group) startAt(s *site) {
	c := &consumer{group: g, site: s, done: make(chan struct{})}
	c.alive, c.kill = context.WithCancel(s.world.ctx)
	c.polling, c.stop = context.WithCancel(c.alive)
	var run func() error
	switch g.kind {
	case sdkKind:
		run = c.newGroupConsumer()
	case workerKind:
		run = c.newWorker()
	case shareKind:
		run = c.newShareConsumer()
	default:
		run = c.newKafkaConsumer()
	}
	g.consumers[s] = c
	go func() {
		defer close(c.done)
		if err := run(); c.polling.Err() == nil {
			s.world.ledger.report(newFailure("consumer ended", "group %s at site %s: %v", g.name, s.name, err))
		}
	}()
}

// stopAt lets a consumer finish its work and leave its group.
func (g *group) stopAt(s *site) {
	if c := g.consumers[s]; c != nil {
		c.stop()
		<-c.done
		g.killAt(s)
	}
}

func (g *group) killAt(s *site) {
	if c := g.consumers[s]; c != nil {
		c.kill()
		<-c.done
		delete(g.consumers, s)
	}
}

func (c *consumer) handle(value []byte) {
	time.Sleep(workTime)
	c.site.world.ledger.handle(c.group, c.site, value)
}

func (c *consumer) start() pulsemq.Start {
	if c.group.latest {
		return pulsemq.StartLatest()
	}
	return pulsemq.StartEarliest()
}

// connect returns a client that a crash closes at once.
func (c *consumer) connect() *pulsemq.Client {
	client := c.site.connect()
	context.AfterFunc(c.alive, func() { client.Close() })
	return client
}

func (c *consumer) newGroupConsumer() (run func() error) {
	g := c.group
	reader := must(c.connect().NewGroupConsumer(g.name, pulsemq.GroupTopics(g.topic), pulsemq.GroupStart(c.start())))
	c.isPositioned = func() bool { return len(c.site.committed(g.name, g.topic)) == len(partitionNumbers) }
	return func() error {
		defer reader.Close(c.alive)
		return reader.Handle(c.polling, func(_ context.Context, r *pulsemq.Record) error {
			c.handle(r.Value)
			return nil
		})
	}
}

func (c *consumer) newWorker() (run func() error) {
	worker := must(c.connect().NewQueueConsumer(c.group.name, pulsemq.QueueTopics(c.group.topic), pulsemq.QueueStart(c.start())))
	c.isPositioned = c.hasQueueState
	return func() error {
		defer worker.Close(c.alive)
		return worker.Handle(c.polling, func(_ context.Context, job *pulsemq.QueueMessage) error {
			c.handle(job.Value)
			return nil
		})
	}
}

// hasQueueState reports whether a queue group or share group has started in every partition.
func (c *consumer) hasQueueState() bool {
	partitions, err := c.site.client.Admin().DescribeQueueIn(c.alive, c.group.name, c.group.topic)
	if !errors.Is(err, pulsemq.ErrUnknownGroup) {
		check(err)
	}
	return len(partitions) == len(partitionNumbers)
}
