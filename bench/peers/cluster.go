package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	clusterNodes      = 3
	clusterPartitions = 12
)

// A cluster is three nodes of PulseMQ or Kafka. Its fixture stops them.
type cluster struct {
	version string          // of Kafka
	native  string          // PulseMQ's addresses for its SDKs
	kafka   []string        // the addresses for Kafka clients
	nodes   []*process.Node // of PulseMQ
	admin   *kgo.Client
	topics  int

	stop, start func(node int) error // nodes count from 0
	balance     func() error         // moves leaders back to a restarted node
}

// newCluster chooses the addresses for Kafka clients.
func newCluster(f *fixture) (c *cluster, err error) {
	c = new(cluster)
	if c.kafka, err = freeAddresses(clusterNodes); err == nil {
		c.admin, err = c.connect(f)
	}
	return c, err
}

// connect returns a franz-go client, which the fixture closes.
func (c *cluster) connect(f *fixture, options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.kafka...),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err == nil {
		f.stops = append(f.stops, func() error { client.Close(); return nil })
	}
	return client, err
}

func startPulseMQCluster(ctx context.Context, f *fixture) (*cluster, error) {
	c, err := newCluster(f)
	if err != nil {
		return nil, err
	}
	nodes, err := f.newPulseMQNodes(clusterNodes)
	if err != nil {
		return nil, err
	}
	for i, n := range nodes.Nodes {
		n.Arguments = append(n.Arguments, setArguments("kafka.port="+portOf(c.kafka[i]))...)
	}
	if err := nodes.Start(); err != nil {
		return nil, err
	}
	awaitJournals(ctx, f.dir)
	c.native, c.nodes = nodes.Brokers(), nodes.Nodes
	client, err := pulsemq.Connect(ctx, c.native)
	if err != nil {
		return nil, err
	}
	f.stops = append(f.stops, client.Close)
	c.stop = func(node int) error { return nodes.Nodes[node].Terminate() }
	c.start = func(node int) error { return nodes.Start(nodes.Nodes[node]) }
	c.balance = func() error { return balanceLeaders(ctx, client.Admin()) }
	_, err = sdk.Settled(ctx, client.Admin())
	return c, err
}

func startKafkaCluster(ctx context.Context, f *fixture) (*cluster, error) {
	c, err := newCluster(f)
	if err != nil {
		return nil, err
	}
	controllers, err := freeAddresses(clusterNodes)
	if err != nil {
		return nil, err
	}
	c.version = f.kafkaBrokerVersion()
	var nodes [clusterNodes]*process.Process
	launch := func(node int) error {
		data := filepath.Join(f.dir, fmt.Sprint("kafka-", node))
		p, err := process.Launch("tools/system/kafka/run-kafka", data+".log", append([]string{f.clients, data,
			portOf(c.kafka[node]), portOf(controllers[node]),
			"log.segment.delete.delay.ms=200", "log.initial.task.delay.ms=0", // so that deletions end between runs
		}, kafkaNodeSettings(node, controllers)...)...)
		if nodes[node] = p; err == nil {
			f.stops = append(f.stops, func() error { p.Destroy(); return nil })
		}
		return err
	}
	c.start = func(node int) error {
		if err := launch(node); err != nil {
			return err
		}
		return awaitLog(ctx, nodes[node], kafkaStarted)
	}
	c.stop = func(node int) error { // Terminate would reject the JVM's exit code
		err := nodes[node].Alive()
		nodes[node].Signal(syscall.SIGTERM)
		select {
		case <-nodes[node].Exited():
			return err
		case <-time.After(readyWait):
			return fmt.Errorf("the node still runs %v after SIGTERM\n%s", readyWait, nodes[node].Said())
		}
	}
	c.balance = func() error {
		_, err := kmsg.NewPtrElectLeadersRequest().RequestWith(ctx, c.admin) // all preferred leaders
		return err
	}
	for node := 0; node < clusterNodes && err == nil; node++ {
		err = launch(node)
	}
	for node := 0; node < clusterNodes && err == nil; node++ {
		err = awaitLog(ctx, nodes[node], kafkaStarted)
	}
	return c, err
}

// kafkaNodeSettings makes a node one of three brokers and controllers.
func kafkaNodeSettings(node int, controllers []string) []string {
	return []string{fmt.Sprint("node.id=", node+1),
		fmt.Sprintf("controller.quorum.voters=1@%s,2@%s,3@%s", controllers[0], controllers[1], controllers[2]),
		"offsets.topic.replication.factor=3", "min.insync.replicas=2"}
}

func (d *driver) kafkaBrokerVersion() string {
	return "Apache Kafka " + kafkaVersion(filepath.Join(d.clients, "kafka"))
}

// newTopic returns a name that the cluster has not used yet.
func (c *cluster) newTopic() string {
	c.topics++
	return fmt.Sprint("peers-", c.topics)
}

// createTopic creates a topic with KEY=VALUE settings, and waits until its replicas are in sync.
func (c *cluster) createTopic(ctx context.Context, settings ...string) (name string, _ error) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: c.newTopic(), NumPartitions: clusterPartitions, ReplicationFactor: clusterNodes}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	if err := createKafkaTopic(ctx, c.admin, topic); err != nil {
		return "", err
	}
	return topic.Topic, c.awaitInSync(ctx, clusterNodes)
}

func (c *cluster) deleteTopic(ctx context.Context, name string) error {
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TopicNames, request.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	response, err := request.RequestWith(ctx, c.admin)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// awaitInSync waits until all replicas are in sync, and at least the given number of nodes lead a partition.
func (c *cluster) awaitInSync(ctx context.Context, leadersMin int) error {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	for {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.admin)
		if err == nil {
			err = checkInSync(metadata, leadersMin)
		}
		if err == nil || sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

func checkInSync(metadata *kmsg.MetadataResponse, leadersMin int) error {
	leaders := make(map[int32]bool)
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			if leaders[p.Leader] = true; p.Leader < 0 || len(p.ISR) < clusterNodes {
				return fmt.Errorf("partition %d of %s has the leader %d, and %v in sync", p.Partition, *topic.Topic, p.Leader, p.ISR)
			}
		}
	}
	if len(leaders) < leadersMin {
		return errors.New("a node leads no partition")
	}
	return nil
}

// franzHop connects a franz-go producer and a group's consumer to a new topic.
func (c *cluster) franzHop(ctx context.Context, f *fixture, settings ...string) (hop hopClients, _ error) {
	topic, err := c.createTopic(ctx, settings...)
	if err != nil {
		return hop, err
	}
	return c.franzClients(f, topic)
}

func (c *cluster) franzClients(f *fixture, topic string) (hop hopClients, _ error) {
	producer, err := c.connect(f, kgo.ProducerLinger(0))
	if err != nil {
		return hop, err
	}
	consumer, err := c.connect(f, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	hop.send = func(ctx context.Context, message []byte) error {
		return producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: hopKey(message), Value: message}).FirstErr()
	}
	hop.receive = func(ctx context.Context, handle func([]byte)) error {
		for {
			fetches := consumer.PollFetches(ctx)
			if ctx.Err() != nil {
				return nil
			} else if err := fetches.Err(); err != nil { // the run fails if the client doesn't recover
				fmt.Fprintln(f.log, "franz-go:", err)
			}
			fetches.EachRecord(func(r *kgo.Record) { handle(r.Value) })
		}
	}
	return hop, err
}
