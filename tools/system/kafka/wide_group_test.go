package kafka

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The defaults are a small group whose names, repeated for each consumer, exceed a group's record.
var (
	wideConsumers = flag.Int("wide.consumers", 20, "consumers in the tests of wide groups")
	wideTopics    = flag.Int("wide.topics", 120, "topics in the tests of wide groups")
	wideNameBytes = flag.Int("wide.name-bytes", 240, "length of the topic names in the tests of wide groups")
)

func createWideTopics(t *testing.T, b *broker) (names []string) {
	for i := range *wideTopics {
		names = append(names, fmt.Sprintf("erp.%0*d", *wideNameBytes-len("erp."), i))
	}
	c := newClient(t, b)
	for some := range slices.Chunk(names, 100) {
		m := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000}
		for _, name := range some {
			m.Topics = append(m.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: -1})
		}
		response, err := m.RequestWith(within(t), c)
		must(t, err)
		for _, created := range response.Topics {
			must(t, kerr.ErrorForCode(created.ErrorCode))
		}
	}
	return names
}

// startWideConsumer starts a consumer that reads and commits until the test ends. Its group is named after its
// protocol. Without topics, it subscribes with a pattern.
func startWideConsumer(t *testing.T, b *broker, protocol string, topics []string, running *sync.WaitGroup) {
	ctx := t.Context()
	if protocol == "native" {
		subscription := pulsemq.GroupTopics(topics...)
		if topics == nil {
			subscription = pulsemq.GroupPattern(`erp\..*`)
		}
		client, err := pulsemq.Connect(ctx, b.native)
		must(t, err)
		consumer, err := client.NewGroupConsumer(protocol, subscription)
		must(t, err)
		running.Go(func() {
			defer client.Close()
			for ctx.Err() == nil {
				records, err := consumer.Poll(ctx)
				if consumer.AckBatch(records); err != nil && ctx.Err() == nil {
					t.Errorf("poll: %v", err)
					break
				}
			}
			consumer.Close(context.Background())
		})
		return
	}
	options := []kgo.Opt{kgo.SeedBrokers(b.kafka), kgo.ConsumerGroup(protocol), kgo.ConsumeTopics(topics...),
		kgo.GreedyAutoCommit(), kgo.AutoCommitInterval(time.Second), kgo.HeartbeatInterval(time.Second)}
	if topics == nil {
		options = append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics(`erp\..*`))
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, err := kgo.NewClient(options...)
	must(t, err)
	running.Go(func() {
		defer client.Close()
		for ctx.Err() == nil {
			client.PollFetches(ctx)
		}
	})
}

// awaitWideGroup waits until every consumer has partitions and every topic has a consumer.
func awaitWideGroup(t *testing.T, admin *pulsemq.Admin, group string) (epoch int64) {
	t.Helper()
	processtest.Eventually(t, func() error {
		d, err := admin.DescribeGroup(within(t), group)
		if err != nil {
			return err
		}
		reading, partitions := 0, 0
		for _, m := range d.Members {
			reading, partitions = reading+min(1, len(m.Partitions)), partitions+len(m.Partitions)
		}
		epoch = d.Epoch
		return processtest.Want(reading == *wideConsumers && partitions == *wideTopics,
			"%d of %d consumers have %d partitions in epoch %d", reading, len(d.Members), partitions, epoch)
	}, pulsemq.ErrUnknownGroup)
	return epoch
}

// produceAndAwaitCommits sends a message to each topic, and waits until the group has committed them all.
func produceAndAwaitCommits(t *testing.T, b *broker, admin *pulsemq.Admin, group string, topics []string) {
	t.Helper()
	var records []*kgo.Record
	for _, name := range topics {
		records = append(records, &kgo.Record{Topic: name})
	}
	must(t, newClient(t, b).ProduceSync(within(t), records...).FirstErr())
	processtest.Eventually(t, func() error {
		offsets, err := admin.GroupOffsets(within(t), group)
		if err != nil {
			return err
		}
		offsets = slices.DeleteFunc(offsets, func(o pulsemq.GroupOffset) bool { return o.Committed != o.HighWatermark })
		return processtest.Want(len(offsets) == len(topics), "the group has caught up with %d topics", len(offsets))
	})
}

// checkWideGroups checks that a group of each protocol reads all topics before and after a fault, without a rebalance.
func checkWideGroups(t *testing.T, b *broker, fault func(t *testing.T, group string) (survivor *broker)) {
	topics := createWideTopics(t, b)
	for _, protocol := range []string{"classic", "consumer", "native"} {
		t.Run(protocol, func(t *testing.T) {
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			startWideConsumer(t, b, protocol, nil, &running)
			for range *wideConsumers - 1 {
				startWideConsumer(t, b, protocol, topics, &running)
			}
			admin := processtest.Connect(t, b.native).Admin()
			awaitWideGroup(t, admin, protocol)
			produceAndAwaitCommits(t, b, admin, protocol, topics)
			awaitMembers(t, newClient(t, b), protocol, *wideConsumers)
			epoch := awaitWideGroup(t, admin, protocol)

			survivor := fault(t, protocol)
			produceAndAwaitCommits(t, survivor, admin, protocol, topics)
			// A franz-go consumer rejoins a classic group after it has lost its connection.
			if after := awaitWideGroup(t, admin, protocol); after != epoch && protocol != "classic" {
				t.Errorf("the group went from epoch %d to %d", epoch, after)
			}
			if shown := survivor.pulsectl("", "group", "describe", protocol); !strings.Contains(shown, topics[0]) {
				t.Errorf("pulsectl doesn't show the group's topics:\n%.1000s", shown)
			}
		})
	}
}

func TestWideGroupsSurviveARestart(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "memory.limit=1GiB")
	checkWideGroups(t, b, func(*testing.T, string) *broker {
		b.restart()
		return b
	})
}

func TestWideGroupsSurviveAFailover(t *testing.T) {
	t.Parallel()
	nodes := startClusterWith(t, []string{"memory.limit=1GiB"}, nil)
	checkWideGroups(t, nodes[0], func(t *testing.T, group string) *broker {
		coordinator, survivor := coordinatorOf(t, nodes, group)
		coordinator.Destroy()
		t.Cleanup(func() {
			coordinator.Start()
			awaitBrokers(t, coordinator, len(nodes))
		})
		return survivor
	})
}

func TestHealthSaysWhyAGroupRejectsAConsumer(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "memory.limit=1GiB")
	createTopic(t, newClient(t, b), "orders", 1)
	member := newMember(t, b, "first")
	consume(t, member, spread(t, b, "orders", "a")...)
	joined := dial(t, b.kafka).ask(&kmsg.JoinGroupRequest{Group: "billing", SessionTimeoutMillis: 10_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "cooperative-sticky", Metadata: slices.Repeat([]byte{1}, 3<<20)}}})
	if code := joined.(*kmsg.JoinGroupResponse).ErrorCode; code != kerr.GroupMaxSizeReached.Code {
		t.Fatalf("got error code %d", code)
	}
	consume(t, member, spread(t, b, "orders", "b")...)
	b.AwaitLog("a group has reached a limit")
	processtest.Eventually(t, func() error {
		health := processtest.Pulsectl(t, b.native).Try("health").Output
		return processtest.Want(strings.Contains(health, "subscriptions and assignments are too large"), "%s", health)
	})
}
