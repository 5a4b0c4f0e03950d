package mirror

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The group has an offset only in partition 0. Partition 1 has a message from before its start, and partition 2 is empty.
func TestAForcedPromotionStartsWaitingConsumersBeforeTheProducers(t *testing.T) {
	for _, occasion := range []string{"failover", "canceled switch"} {
		t.Run(occasion, func(t *testing.T) {
			home := startFixture(t)
			home.create("jobs", 3)
			home.produce("jobs", 0, "done")
			home.produce("jobs", 1, "old")
			home.commit("latest", "jobs", 1)
			promoted := home
			if occasion == "failover" {
				promoted = startFixture(t)
				running := runMirror(home, promoted, Options{})
				running.awaitCheckpoint()
				running.stop()
			} else {
				_, err := home.tryDemote(Options{}, DemoteOptions{})
				must(t, err)
			}
			waiting := promoted.startKafkaConsumer(kgo.ConsumerGroup("latest"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
			m := newMirror(home, promoted, Options{})
			_, err := m.Force(promoted.ctx, true, processtest.Patience)
			if must(t, err); !strings.Contains(m.logged(), "groups that lack an offset") {
				t.Error("the promotion did not wait for the consumer")
			}
			promoted.produce("jobs", 1, "first")
			promoted.produce("jobs", 2, "second")
			waiting.await(t, "latest", "first", "second")
		})
	}
}

// The source is lost before the mirror has seen the groups.
func TestAFailoverStartsWaitingConsumersWhoseGroupsWereNeverCopied(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.produce("jobs", 0, "old")
	running := runMirror(home, away, Options{})
	running.awaitCheckpoint()
	running.stop()
	native, err := away.client.NewGroupConsumer("native", pulsemq.GroupTopics("jobs"), pulsemq.GroupStart(pulsemq.StartLatest()))
	must(t, err)
	latest := kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	waiting := map[string]*inbox{
		"classic":  away.startKafkaConsumer(kgo.ConsumerGroup("classic"), latest),
		"consumer": away.startKafkaConsumer(kgo.ConsumerGroup("consumer"), latest, kgo.ServerSideBalancer()),
		"native": away.receive(func(ctx context.Context, in *inbox) {
			records, _ := native.Poll(ctx)
			for _, r := range records {
				in.add(r.Value)
			}
			native.AckBatch(records)
		}, func() { _ = native.Close(away.ctx) }),
	}
	for group := range waiting {
		processtest.Eventually(t, func() error {
			_, err := away.admin.DescribeGroup(away.ctx, group)
			return err
		}, pulsemq.ErrUnknownGroup)
	}
	_, err = newMirror(home, away, Options{}).Force(away.ctx, true, processtest.Patience)
	must(t, err)
	for group := range waiting {
		if d, err := away.admin.DescribeGroup(away.ctx, group); err != nil || len(d.Members) == 0 {
			t.Fatalf("group %s did not start before the promotion: %v", group, err)
		}
	}
	away.produce("jobs", 0, "first")
	for group, in := range waiting {
		in.await(t, group, "first")
	}
}

// The group lacks an offset in the topic jobs, and has never committed in the topic idle.
func TestAFailoverStartsAWaitingConsumerOfSeveralTopics(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.create("idle", 1)
	home.produce("jobs", 1, "old")
	home.commit("latest", "jobs", 0)
	running := runMirror(home, away, Options{})
	running.awaitCheckpoint()
	running.stop()
	client := away.kafkaClient(kgo.ConsumerGroup("latest"), kgo.ConsumeTopics("jobs", "idle"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(100*time.Millisecond))
	waiting := away.receive(func(ctx context.Context, in *inbox) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
	}, func() {})
	m := newMirror(home, away, Options{})
	_, err := m.Force(away.ctx, true, processtest.Patience)
	if must(t, err); strings.Contains(m.logged(), "has not started") {
		t.Fatal("the consumer did not start before the promotion")
	}
	away.produce("jobs", 1, "first")
	waiting.await(t, "latest", "first")
}
