package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Every host uses the same ports.
const (
	nativePort = 9090
	peerPort   = 9091
	kafkaPort  = 9092
)

// healthyWait limits a node's startup, and its catching up. It exceeds readyWait, because several clusters start at once.
const healthyWait = 3 * time.Minute

// A hostedCluster has each of its nodes on a separate host of a network. Its fixture stops them.
type hostedCluster struct {
	cluster
	network *network
	nodes   [clusterNodes]*process.Process // from their last start

	// launch starts a node without waiting for it.
	launch func(node int) (*process.Process, error)
	// ready is in the log of a node that has started.
	ready string
	// healthy waits until all replicas are in sync, and moves leaders back to a node that has returned.
	healthy func(context.Context) error
}

// startNodes starts all nodes together, because they wait for each other.
func (c *hostedCluster) startNodes(ctx context.Context, f *fixture) error {
	f.stops = append(f.stops, func() error {
		for _, p := range c.nodes {
			if p != nil {
				p.Destroy()
			}
		}
		return nil
	})
	for node := range clusterNodes {
		if err := c.restart(node); err != nil {
			return err
		}
	}
	return c.awaitReady(ctx)
}

func (c *hostedCluster) kill(node int) error { return c.nodes[node].Kill() }

func (c *hostedCluster) restart(node int) (err error) {
	c.nodes[node], err = c.launch(node)
	return err
}

func (c *hostedCluster) awaitReady(ctx context.Context) error {
	for _, p := range c.nodes {
		if err := cmp.Or(awaitLogWithin(ctx, p, c.ready, healthyWait), p.Alive()); err != nil {
			return err
		}
	}
	return nil
}

// settle waits until the cluster is healthy, and then until messages have been on time for a period.
func (c *hostedCluster) settle(ctx context.Context, tr traffic, period time.Duration) error {
	if err := c.awaitReady(ctx); err != nil {
		return err
	}
	if err := c.healthy(ctx); err != nil {
		return err
	}
	return tr.settle(ctx, period)
}

// launchOn starts a command on a node's host.
func (c *hostedCluster) launchOn(node int, log string, command ...string) (*process.Process, error) {
	words := append(c.network.on(node), command...)
	return process.Launch(words[0], log, words[1:]...)
}

// retryUntilHealthy repeats a check until it passes. Each attempt has a short timeout, because a node that
// has just returned may not respond.
func retryUntilHealthy(ctx context.Context, check func(context.Context) error) error {
	for began := time.Now(); ; {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := check(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if time.Since(began) > healthyWait || sleep(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("the cluster is not healthy: %w", err)
		}
	}
}

func startHostedPulseMQ(ctx context.Context, f *fixture, n *network) (*hostedCluster, error) {
	nodes, err := f.newPulseMQNodes(clusterNodes, fmt.Sprint("kafka.port=", kafkaPort), "security.login=none")
	if err != nil {
		return nil, err
	}
	for i, node := range nodes.Nodes {
		node.Wrapper, node.Clients, node.Peers = n.on(i), n.addresses(nativePort)[i], n.addresses(peerPort)[i]
	}
	c := &hostedCluster{cluster: cluster{native: nodes.Brokers(), kafka: n.addresses(kafkaPort)}, network: n, ready: `"msg":"ready"`}
	c.launch = func(node int) (*process.Process, error) {
		err := nodes.Launch(nodes.Nodes[node])
		return nodes.Nodes[node].Process, err
	}
	c.healthy = func(ctx context.Context) error { return balancePulseMQ(ctx, c.native) }
	if c.admin, err = c.connect(f); err == nil {
		err = c.startNodes(ctx, f)
	}
	if err != nil {
		return nil, err
	}
	awaitJournals(ctx, f.dir)
	return c, c.healthy(ctx)
}

// balancePulseMQ uses a new client, which has no connection to a node that has failed.
func balancePulseMQ(ctx context.Context, brokers string) error {
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		return err
	}
	defer client.Close()
	return balanceLeaders(ctx, client.Admin())
}

// balanceLeaders balances a cluster once it is stable, and waits until that has finished.
func balanceLeaders(ctx context.Context, admin *pulsemq.Admin) (err error) {
	if _, err = sdk.Settled(ctx, admin); err == nil {
		_, err = admin.AlterCluster(ctx, pulsemq.Balance())
	}
	if err == nil {
		_, err = sdk.Settled(ctx, admin)
	}
	return err
}

func startHostedKafka(ctx context.Context, f *fixture, n *network) (c *hostedCluster, err error) {
	c = &hostedCluster{cluster: cluster{version: f.kafkaBrokerVersion(), kafka: n.addresses(kafkaPort)}, network: n, ready: kafkaStarted}
	controllers := n.addresses(peerPort)
	c.launch = func(node int) (*process.Process, error) {
		data := filepath.Join(f.dir, fmt.Sprint("kafka-", node))
		return c.launchOn(node, data+".log", slices.Concat(
			[]string{"tools/system/kafka/run-kafka", f.clients, data, fmt.Sprint(kafkaPort), fmt.Sprint(peerPort),
				fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", c.kafka[node], controllers[node])},
			kafkaNodeSettings(node, controllers))...)
	}
	c.healthy = func(ctx context.Context) error { return retryUntilHealthy(ctx, c.checkKafka) }
	if c.admin, err = c.connect(f); err != nil {
		return nil, err
	}
	return c, c.startNodes(ctx, f)
}

// checkKafka elects the preferred leaders, and then asks every node whether all replicas are in sync. One
// node's response is not enough, because its metadata may be from before the failure.
func (c *hostedCluster) checkKafka(ctx context.Context) error {
	if _, err := kmsg.NewPtrElectLeadersRequest().RequestWith(ctx, c.admin); err != nil {
		return err
	}
	for _, node := range c.admin.SeedBrokers() {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, node)
		if err == nil {
			err = checkInSync(metadata, clusterNodes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func startHostedNATS(ctx context.Context, f *fixture, n *network) (*hostedCluster, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := &hostedCluster{cluster: cluster{version: nats.Version, native: strings.Join(n.addresses(natsgo.DefaultPort), ",")},
		network: n, ready: `"msg":"ready"`}
	routes := n.addresses(peerPort)
	c.launch = func(node int) (*process.Process, error) {
		data := filepath.Join(f.dir, nats.ServerName(node))
		return c.launchOn(node, data+".log", slices.Concat([]string{program, "serve-nats", data, nats.SyncDefault},
			routes[node:], routes[:node])...)
	}
	c.healthy = func(ctx context.Context) error { return retryUntilHealthy(ctx, c.checkNATS) }
	return c, c.startNodes(ctx, f)
}

// checkNATS fails unless the stream and its consumer have a leader and two followers that are up to date.
func (c *hostedCluster) checkNATS(ctx context.Context) error {
	connection, err := natsgo.Connect(c.native)
	if err != nil {
		return err
	}
	defer connection.Close()
	js, err := jetstream.New(connection)
	if err != nil {
		return err
	}
	stream, err := js.Stream(ctx, hopName)
	if err != nil {
		return err
	}
	consumer, err := stream.Consumer(ctx, hopName)
	if err != nil {
		return err
	}
	for _, group := range []*jetstream.ClusterInfo{stream.CachedInfo().Cluster, consumer.CachedInfo().Cluster} {
		if group == nil || group.Leader == "" || len(group.Replicas) != clusterNodes-1 ||
			slices.ContainsFunc(group.Replicas, func(p *jetstream.PeerInfo) bool { return !p.Current || p.Offline }) {
			return fmt.Errorf("a replica is missing or behind in %+v", group)
		}
	}
	return nil
}
