package main

import (
	"cmp"
	"context"
	"strings"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	hopName     = "hops" // of the topic or stream, and of its group
	redisServer = "redis-server"
)

// A hopTopic is a topic that the Go SDK creates. Its group has the same name.
type hopTopic struct {
	brokers, name string
	partitions    uint32
	replicas      uint16
	exists        bool // earlier clients have created it
}

func (t hopTopic) spec() pulsemq.TopicSpec {
	return pulsemq.TopicSpec{Name: t.name, Partitions: t.partitions, Replicas: t.replicas, Config: map[string]string{"durability": "sync"}}
}

// An sdkHop connects a producer and a consumer to a topic, as hopTopic.stream and hopTopic.queue do.
type sdkHop func(hopTopic, context.Context, *fixture) (hopClients, error)

// onBroker returns a path through one partition of a new broker.
func onBroker(connect sdkHop) func(context.Context, *fixture) (hopClients, error) {
	return func(ctx context.Context, f *fixture) (hopClients, error) {
		broker, err := f.startPulseMQ(ctx)
		if err != nil {
			return hopClients{}, err
		}
		return connect(hopTopic{brokers: broker.Address, name: hopName, partitions: 1, replicas: 1}, ctx, f)
	}
}

// hopKey returns a message's number, which spreads the messages over the partitions.
func hopKey(message []byte) []byte { return message[jobNumberAt:][:8] }

// connect starts a producer, and returns a second client for the consumer.
func (t hopTopic) connect(ctx context.Context, f *fixture) (c hopClients, receiver *pulsemq.Client, err error) {
	var clients [2]*pulsemq.Client
	for i := range clients {
		if clients[i], err = pulsemq.Connect(ctx, t.brokers); err != nil {
			return c, nil, err
		}
		f.stops = append(f.stops, clients[i].Close)
	}
	producer, err := clients[0].NewProducer()
	c.send = func(ctx context.Context, message []byte) error {
		m := &pulsemq.Message{Topic: t.name, Value: message}
		if t.partitions > 1 {
			m.Key = hopKey(message)
		}
		_, err := producer.Send(ctx, m)
		return err
	}
	return c, clients[1], err
}

func (t hopTopic) stream(ctx context.Context, f *fixture) (hopClients, error) {
	c, receiver, err := t.connect(ctx, f)
	if err != nil {
		return c, err
	}
	c.receive = func(ctx context.Context, handle func([]byte)) error {
		consumer, err := receiver.NewGroupConsumer(t.name, pulsemq.GroupTopics(t.name))
		if err != nil {
			return err
		}
		for record, err := range consumer.Records(ctx) {
			if err != nil {
				return err
			}
			handle(record.Value)
			consumer.Ack(record)
		}
		return nil
	}
	if !t.exists {
		_, err = receiver.Admin().CreateTopic(ctx, t.spec())
	}
	return c, err
}

func (t hopTopic) queue(ctx context.Context, f *fixture) (hopClients, error) {
	c, receiver, err := t.connect(ctx, f)
	if err != nil {
		return c, err
	}
	c.receive = func(ctx context.Context, handle func([]byte)) error {
		worker, err := receiver.NewQueueConsumer(t.name, pulsemq.QueueTopics(t.name))
		if err != nil {
			return err
		}
		return worker.Handle(ctx, func(_ context.Context, job *pulsemq.QueueMessage) error {
			handle(job.Value)
			return nil
		})
	}
	if !t.exists {
		_, err = receiver.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: t.name, Partitions: t.partitions, Replicas: t.replicas,
			Config: map[string]string{"durability": "sync"}})
	}
	return c, err
}

func startRedisHop(ctx context.Context, f *fixture) (c hopClients, _ error) {
	address, err := process.FreeAddress()
	if err != nil {
		return c, err
	}
	host, port, _ := strings.Cut(address, ":")
	server, err := f.launch(redisServer, "--bind", host, "--port", port, "--dir", f.dir, "--save", "",
		"--logfile", "/dev/stderr",
		"--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
	if err == nil {
		err = awaitLog(ctx, server, "Ready to accept connections")
	}
	if err != nil {
		return c, err
	}
	sender := redis.NewClient(&redis.Options{Addr: address})
	f.stops = append(f.stops, sender.Close)
	c.version = "Redis " + sender.InfoMap(ctx, "server").Item("Server", "redis_version")
	c.send = func(ctx context.Context, message []byte) error {
		return sender.XAdd(ctx, &redis.XAddArgs{Stream: hopName, Values: []any{"value", message}}).Err()
	}
	c.receive = func(ctx context.Context, handle func([]byte)) error {
		receiver := redis.NewClient(&redis.Options{Addr: address})
		acks, ctx := errgroup.WithContext(ctx)
		context.AfterFunc(ctx, func() { _ = receiver.Close() }) // nothing else interrupts a blocked read
		for {
			streams, err := receiver.XReadGroup(ctx, &redis.XReadGroupArgs{Group: hopName, Consumer: hopName,
				Streams: []string{hopName, ">"}, Count: 256}).Result()
			if err != nil {
				return cmp.Or(acks.Wait(), err)
			}
			var ids []string
			for _, m := range streams[0].Messages {
				handle([]byte(m.Values["value"].(string)))
				ids = append(ids, m.ID)
			}
			acks.Go(func() error { return receiver.XAck(ctx, hopName, hopName, ids...).Err() })
		}
	}
	return c, sender.XGroupCreateMkStream(ctx, hopName, hopName, "0").Err()
}

func startJetStreamHop(ctx context.Context, f *fixture) (c hopClients, _ error) {
	addresses, err := (&turn{fixture: f, nodes: 1}).startNATS(nats.SyncAlways)
	if err != nil {
		return c, err
	}
	c, producer, err := connectJetStream(f, addresses[0])
	if err == nil {
		_, err = producer.CreateStream(ctx, jetstream.StreamConfig{Name: hopName})
	}
	return c, err
}

// connectJetStream connects a producer and a consumer. The caller creates their stream.
func connectJetStream(f *fixture, servers string) (c hopClients, producer jetstream.JetStream, _ error) {
	var clients [2]jetstream.JetStream
	for i := range clients {
		connection, err := natsgo.Connect(servers)
		if err != nil {
			return c, nil, err
		}
		f.stops = append(f.stops, func() error { connection.Close(); return nil })
		if clients[i], err = jetstream.New(connection); err != nil {
			return c, nil, err
		}
	}
	c.version = nats.Version
	c.send = func(ctx context.Context, message []byte) error {
		_, err := clients[0].Publish(ctx, hopName, message)
		return err
	}
	c.receive = func(ctx context.Context, handle func([]byte)) error {
		consumer, err := clients[1].CreateConsumer(ctx, hopName, jetstream.ConsumerConfig{Durable: hopName})
		if err != nil {
			return err
		}
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			handle(m.Data())
			if err := m.Ack(); err != nil {
				fail(err)
			}
		})
		if err != nil {
			return err
		}
		closed := consuming.Closed()
		context.AfterFunc(ctx, consuming.Stop)
		<-closed
		return context.Cause(ctx)
	}
	return c, clients[0], nil
}
