package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

const nameRabbitMQ = "RabbitMQ"

// startRabbitMQ starts a cluster, and spreads the leaders of the queues over its nodes.
func (s *queueSuite) startRabbitMQ(ctx context.Context, t *turn) (queues []jobQueue, err error) {
	nodes, err := t.launchRabbitMQ(s.rabbitMQ)
	for i := 0; i < len(nodes) && err == nil; i++ {
		err = awaitLog(ctx, nodes[i], "Server startup complete")
	}
	for i := 0; i < s.queues && err == nil; i++ {
		q := &quorumQueue{name: t.newTopic(), window: s.window}
		queues, err = append(queues, q), q.open(t, nodes[i%t.nodes].Address)
	}
	// A node that failed to join the cluster would create unreplicated queues without an error.
	if replicas, _ := filepath.Glob(t.dir + "/rabbit*/quorum/*/2F_*"); err == nil && len(replicas) != s.queues*t.nodes {
		err = fmt.Errorf("found %d queue replicas, expected %d", len(replicas), s.queues*t.nodes)
	}
	return queues, err
}

// launchRabbitMQ starts the nodes and their own port mapper, epmd, on loopback.
func (t *turn) launchRabbitMQ(installation string) (nodes []*process.Process, err error) {
	bin, binErr := filepath.Abs(filepath.Join(installation, "bin"))
	dir, dirErr := filepath.Abs(t.dir)
	addresses, err := freeAddresses(1 + 2*t.nodes)
	if err = cmp.Or(err, binErr, dirErr); err != nil {
		return nil, err
	}
	port := func(i int) string { return strings.TrimPrefix(addresses[i], "127.0.0.1:") }
	if _, err := t.launch(bin+"/epmd", "-address", "127.0.0.1", "-port", port(0)); err != nil {
		return nil, fmt.Errorf("-rabbitmq: %w; run `micromamba create -p %s -c conda-forge rabbitmq-server`",
			err, filepath.Dir(bin))
	}
	config := "log.console = true\nlog.console.stdio = stderr\ncluster_formation.peer_discovery_backend = classic_config\n"
	for i := range t.nodes {
		config += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = rabbit%[1]d@localhost\n", i)
	}
	if err := cmp.Or(os.WriteFile(dir+"/rabbitmq.conf", []byte(config), 0o600),
		os.WriteFile(dir+"/.erlang.cookie", []byte(rand.Text()), 0o400)); err != nil {
		return nil, err
	}
	for i := range t.nodes {
		node, err := t.launch("env", "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+dir,
			"RUNNING_UNDER_SYSTEMD=true", // makes the script exec the server, so that it can be killed
			"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+port(0),
			"ERL_FLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
			fmt.Sprintf("RABBITMQ_NODENAME=rabbit%d@localhost", i), "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
			"RABBITMQ_NODE_PORT="+port(1+i), "RABBITMQ_DIST_PORT="+port(1+t.nodes+i),
			"RABBITMQ_CONFIG_FILE="+dir+"/rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE="+dir+"/plugins",
			"RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir, "rabbitmq-server")
		if err != nil {
			return nil, err
		}
		node.Address, nodes = addresses[1+i], append(nodes, node)
	}
	return nodes, nil
}

// quorumQueue has separate connections for its producer and its worker, so that flow control of the
// producer doesn't delay acks. Both go to the queue's leader.
type quorumQueue struct {
	name        string
	window      int
	producer    *amqp.Channel
	worker      *amqp.Connection
	confirms    chan amqp.Confirmation
	unconfirmed int
}

func (q *quorumQueue) open(t *turn, address string) (err error) {
	var producer *amqp.Connection
	for _, c := range []**amqp.Connection{&producer, &q.worker} {
		if *c, err = amqp.Dial("amqp://" + address); err != nil {
			return err
		}
		t.stops = append(t.stops, (*c).Close)
	}
	t.report.Row(queueRow(t.nodes, queueLive)).Notes = []string{fmt.Sprint("RabbitMQ ", producer.Properties["version"])}
	if q.producer, err = producer.Channel(); err != nil {
		return err
	}
	q.confirms = q.producer.NotifyPublish(make(chan amqp.Confirmation, q.window))
	_, err = q.producer.QueueDeclare(q.name, true, false, false, false,
		amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, "x-queue-leader-locator": "client-local"})
	return cmp.Or(err, q.producer.Confirm(false))
}

func (q *quorumQueue) send(ctx context.Context, job []byte) error {
	if err := q.awaitConfirms(ctx, q.window-1); err != nil {
		return err
	}
	q.unconfirmed++
	return q.producer.Publish("", q.name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: job})
}

func (q *quorumQueue) flush(ctx context.Context) error { return q.awaitConfirms(ctx, 0) }

func (q *quorumQueue) awaitConfirms(ctx context.Context, unconfirmedMax int) error {
	for ; q.unconfirmed > unconfirmedMax; q.unconfirmed-- {
		select {
		case confirm := <-q.confirms:
			if !confirm.Ack {
				return errors.New("a job was not confirmed")
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// work acks a tenth of the prefetch at a time, because PulseMQ's SDK also batches its acks.
func (q *quorumQueue) work(ctx context.Context, handle func([]byte) bool) error {
	channel, err := q.worker.Channel()
	if err != nil {
		return err
	}
	defer channel.Close()
	if err := channel.Qos(q.window, 0, false); err != nil {
		return err
	}
	jobs, err := channel.ConsumeWithContext(ctx, q.name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for job := range jobs {
		if last := handle(job.Body); last || job.DeliveryTag%uint64(max(q.window/10, 1)) == 0 {
			if err := job.Ack(true); err != nil || last {
				return err
			}
		}
	}
	return cmp.Or(ctx.Err(), errors.New("the worker's channel was closed"))
}
