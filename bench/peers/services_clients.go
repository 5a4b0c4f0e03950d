package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/peers/minimal"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	nameMinimal = "Minimal broker"
	nameStream  = "PulseMQ, Go SDK stream"
)

// A servicePath is a broker with one kind of client.
type servicePath struct {
	name  string
	start startServices
}

// startServices starts three nodes, and connects a number of producers and as many consumers.
type startServices func(ctx context.Context, f *fixture, count int) (services, error)

// servicePaths starts with the baseline. The queue needs fewer partitions, because workers share them.
var servicePaths = []servicePath{
	{nameMinimal, startMinimalServices},
	{nameStream, pulseMQServices(widePartitions, func(*cluster) sdkHop { return hopTopic.stream })},
	{nameQueue, pulseMQServices(clusterPartitions, func(*cluster) sdkHop { return hopTopic.queue })},
	{nameFranz, pulseMQServices(widePartitions, func(c *cluster) sdkHop { return c.franzService })},
}

func pulseMQServices(partitions uint32, clientsOf func(*cluster) sdkHop) startServices {
	return func(ctx context.Context, f *fixture, count int) (s services, _ error) {
		c, err := startPulseMQCluster(ctx, f)
		if err != nil {
			return s, err
		}
		for _, node := range c.nodes {
			s.nodes = append(s.nodes, node.Process)
		}
		topic := hopTopic{brokers: c.native, name: c.newTopic(), partitions: partitions, replicas: clusterNodes}
		for range count {
			pair, err := clientsOf(c)(topic, ctx, f)
			if err != nil {
				return s, err
			}
			s.pairs, topic.exists = append(s.pairs, pair), true
		}
		s.ready = func(ctx context.Context) error { return topic.awaitGroup(ctx, count) }
		return s, c.awaitInSync(ctx, clusterNodes)
	}
}

// franzService is like hopTopic.stream, with franz-go's producer and consumer.
func (c *cluster) franzService(t hopTopic, ctx context.Context, f *fixture) (hopClients, error) {
	if !t.exists {
		if err := createTopic(ctx, t.brokers, t.spec()); err != nil {
			return hopClients{}, err
		}
	}
	return c.franzClients(f, t.name)
}

// awaitGroup waits until all consumers have joined the topic's group, and its rebalances are over.
func (t hopTopic) awaitGroup(ctx context.Context, consumers int) error {
	client, err := pulsemq.Connect(ctx, t.brokers)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		group, err := client.Admin().DescribeGroup(ctx, t.name)
		assigned := 0
		for _, member := range group.Members {
			assigned += len(member.Partitions)
		}
		// Between the two rounds of a cooperative rebalance, a group is stable but has unassigned partitions.
		if group.State == pulsemq.GroupSettled && len(group.Members) == consumers &&
			(group.Kind == pulsemq.GroupQueue || assigned == int(t.partitions)) {
			return nil
		}
		if sleep(ctx, 200*time.Millisecond) != nil {
			return cmp.Or(err, fmt.Errorf("the group is %v, with %d of %d consumers and %d of %d partitions", group.State,
				len(group.Members), consumers, assigned, t.partitions))
		}
	}
}

// startMinimalServices connects each producer to all nodes, and each consumer to one, until ctx is done.
func startMinimalServices(ctx context.Context, f *fixture, count int) (s services, err error) {
	if s.nodes, err = f.startMinimal(ctx); err != nil {
		return s, err
	}
	for i := range count {
		producer := make([]minimal.Client, clusterNodes)
		for node := range producer {
			if producer[node], err = minimal.DialProducer(ctx, s.nodes[node].Address); err != nil {
				return s, err
			}
		}
		consumer, err := minimal.DialConsumer(ctx, s.nodes[i%clusterNodes].Address)
		if err != nil {
			return s, err
		}
		s.pairs = append(s.pairs, hopClients{receive: consumer.Receive,
			send: func(ctx context.Context, message []byte) error {
				return roundRobin(producer, message).Send(ctx, message)
			}})
	}
	return s, nil
}

// startMinimal starts this program as each node of the minimal broker.
func (f *fixture) startMinimal(ctx context.Context) ([]*process.Process, error) {
	program, programErr := os.Executable()
	addresses, addressesErr := freeAddresses(clusterNodes)
	err := cmp.Or(programErr, addressesErr)
	var ports []string
	for _, address := range addresses {
		ports = append(ports, portOf(address))
	}
	nodes := make([]*process.Process, clusterNodes)
	for i := 0; i < clusterNodes && err == nil; i++ { // they wait for each other
		nodes[i], err = f.launch(program, slices.Concat([]string{"serve-minimal", f.path("journal")}, ports[i:], ports[:i])...)
	}
	for i := 0; i < clusterNodes && err == nil; i++ {
		nodes[i].Address, err = addresses[i], awaitLog(ctx, nodes[i], minimal.Ready)
	}
	return nodes, err
}
