package main

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/semaphore"
)

const (
	nameQueue       = "PulseMQ, Go SDK queue"
	nameFranz       = "PulseMQ, franz-go"
	nameKafkaFranz  = "Kafka, franz-go"
	nameJetStreamGo = "NATS JetStream, nats.go"
)

const (
	jetStreamBackoff    = 250 * time.Millisecond // the same as between nats.go's own two retries
	jetStreamResendsMax = 256                    // at a time, so that a backlog doesn't flood a recovering cluster
)

// A schedule says what else runs while a contender is measured. Contenders whose outages last for many
// seconds mostly wait, so they can share the machine.
type schedule int

const (
	alone             schedule = iota
	shared                     // with the other contenders that are not alone
	clusterPerFailure          // like shared, and its failures run at the same time too
)

// A contender is a cluster and its clients in the suite failures.
type contender struct {
	key      string
	schedule schedule
	start    func(context.Context, *fixture, *network) (*hostedCluster, error)
	connect  func(context.Context, *fixture, *hostedCluster, []language) ([]flow, error)
}

var contenders = []contender{
	{"pulsemq", alone, startHostedPulseMQ, goFlows},
	{"sdks", alone, startHostedPulseMQ, relayFlows},
	{"franz-go", shared, startHostedPulseMQ, franzFlows(nameFranz)},
	{"kafka", shared, startHostedKafka, franzFlows(nameKafkaFranz)},
	{"nats", clusterPerFailure, startHostedNATS, jetStreamFlows},
}

func goFlows(ctx context.Context, f *fixture, c *hostedCluster, _ []language) ([]flow, error) {
	stream, err := onCluster(hopTopic.stream)(&c.cluster, ctx, f)
	if err != nil {
		return nil, err
	}
	queue, err := onCluster(hopTopic.queue)(&c.cluster, ctx, f)
	return []flow{stream.flow(nameStream), queue.flow(nameQueue)}, err
}

func franzFlows(name string) func(context.Context, *fixture, *hostedCluster, []language) ([]flow, error) {
	return func(ctx context.Context, f *fixture, c *hostedCluster, _ []language) ([]flow, error) {
		clients, err := c.franzHop(ctx, f)
		return []flow{clients.flow(name)}, err
	}
}

// jetStreamFlows resends a message until it is acknowledged, which the other clients do by themselves. The
// message's ID lets JetStream drop the duplicates.
func jetStreamFlows(ctx context.Context, f *fixture, c *hostedCluster, _ []language) ([]flow, error) {
	clients, producer, err := connectJetStream(f, c.native)
	if err != nil {
		return nil, err
	}
	resending := semaphore.NewWeighted(jetStreamResendsMax)
	clients.send = func(ctx context.Context, message []byte) error {
		id := jetstream.WithMsgID(fmt.Sprintf("%x", hopKey(message)))
		if _, err := producer.Publish(ctx, hopName, message, id); err == nil {
			return nil
		}
		if err := resending.Acquire(ctx, 1); err != nil {
			return err
		}
		defer resending.Release(1)
		for {
			if _, err := producer.Publish(ctx, hopName, message, id); err == nil {
				return nil
			}
			if err := sleep(ctx, jetStreamBackoff); err != nil {
				return err
			}
		}
	}
	return []flow{clients.flow(nameJetStreamGo)}, retryUntilHealthy(ctx, func(ctx context.Context) error {
		_, err := producer.CreateStream(ctx, jetstream.StreamConfig{Name: hopName, Replicas: clusterNodes})
		return err
	})
}
