package mirror

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests use no options.

func TestAFailoverKeepsDelayedMessagesSchedulesAndExpirationTimes(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.send(pulsemq.Message{Value: []byte("code"), TTL: time.Hour})
	home.send(delayed("later", time.Hour))
	home.setCron("nightly")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	away.force()
	awaitCopy(home, away, "jobs", 1)
	if got, want := away.pending(), home.pending(); len(want) != 2 || !slices.Equal(got, want) {
		t.Errorf("the standby has the scheduled messages %v, want %v", got, want)
	}
}

func TestAStandbyAndADemotedSiteHoldNewGroups(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.commitElsewhere()
	runMirror(home, away, Options{}).awaitCheckpoint()
	away.wantJoin("new", false)
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	away.force()
	away.wantJoin("new", true)
	home.wantJoin("new", false)
}

// The group has committed only in the topic jobs. The topic quiet has a message from before the group's start, and the
// topic empty has none.
func TestAWaitingConsumerMissesNothingInTopicsWhereItsGroupHasNoOffset(t *testing.T) {
	for _, occasion := range []string{"failover", "planned switch", "migration"} {
		t.Run(occasion, func(t *testing.T) {
			t.Parallel()
			home, away := startFixture(t), startFixture(t)
			topics := []string{"empty", "jobs", "quiet"}
			for _, topic := range topics {
				home.create(topic, 1)
			}
			home.produce("quiet", 0, "old")
			home.commit("latest", "jobs", 0)
			options := []kgo.Opt{kgo.ConsumerGroup("latest"), kgo.ConsumeTopics(topics...), kgo.DisableAutoCommit(),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(100 * time.Millisecond)}
			working := home.kafkaClient(options...)
			m := runMirror(home, away, Options{})
			processtest.Eventually(t, func() bool {
				assigned, _ := newMirror(home, home, Options{}).assignedTopics(home.ctx, "latest")
				return len(assigned) == len(topics)
			})
			m.awaitCheckpoint()
			client := away.kafkaClient(options...)
			waiting := away.receive(func(ctx context.Context, in *inbox) {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
			}, func() {})
			working.Close()

			var err error
			switch promotion := newMirror(home, away, Options{}); occasion { // the mirror keeps running
			case "failover":
				_, err = promotion.Force(away.ctx, true, processtest.Patience)
			case "migration":
				_, err = promotion.Promote(away.ctx, promptly(nil))
			default:
				home.switchTo(away)
			}
			must(t, err)
			if d, err := away.admin.DescribeGroup(away.ctx, "latest"); err != nil || len(topicsOf(&d)) != len(topics) {
				t.Fatalf("the consumer did not start before the promotion: %+v, %v", d, err)
			}
			for _, topic := range topics {
				away.produce(topic, 0, topic)
			}
			waiting.await(t, "latest", topics...)
		})
	}
}

func TestAMirrorWaitsForASourceThatIsDown(t *testing.T) {
	address, err := process.FreeAddress()
	must(t, err)
	_, port, _ := net.SplitHostPort(address)
	node := processtest.Start(t, "kafka.port="+port)
	source, destination := connect(t, node), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a")
	node.Stop()
	m := newMirror(source, destination, Options{})
	ctx, stop := context.WithCancel(source.ctx)
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	processtest.Eventually(t, func() bool { return len(ended) > 0 || strings.Contains(m.logged(), "waiting for the source") })
	if len(ended) == 0 {
		node.Start()
		destination.awaitBounds("t", "0-1")
	}
	stop()
	must(t, <-ended)
}

func TestAStoppedTopicIsReportedForEachTopicWhoseOffsetsItHoldsUp(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	for _, topic := range []string{"a", "b", "recreated"} {
		source.create(topic, 1)
	}
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	_, err := source.admin.DeleteTopic(source.ctx, "recreated")
	must(t, err)
	source.create("recreated", 1)

	runMirror(source, destination, Options{})
	const problem = `topic "recreated" has stopped`
	for _, topic := range []string{"a", "b"} {
		destination.awaitSetting(topic, keyProblem, problem)
		expectStatus(source, destination, topic, StateMirroring, problem)
	}
	_, err = destination.admin.DeleteTopic(destination.ctx, "recreated")
	must(t, err)
	processtest.Eventually(t, func() bool { return destination.setting("a", keyProblem)+destination.setting("b", keyProblem) == "" })
}
