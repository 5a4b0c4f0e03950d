package mirror

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The groups have an offset only in partition 0. Partition 1 is empty.
func TestASwitchGivesAGroupAnOffsetInAnEmptyPartition(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.create("unread", 1)
	home.produce("jobs", 0, "done")
	home.commit("latest", "jobs", 1)
	runMirror(home, away, Options{}).awaitCheckpoint()
	home.switchTo(away)
	away.produce("jobs", 1, "new")
	offsets, err := away.admin.GroupOffsets(away.ctx, "latest")
	if must(t, err); len(offsets) != 2 || offsets[1].Committed != 0 {
		t.Errorf("got %+v, want offsets in both partitions of the topic jobs, and in no other", offsets)
	}
}

// The groups have an offset only in partition 0. Partition 1 has a message that only the earliest group needs.
func TestWaitingConsumersWithoutAnOffsetStartBeforeTheProducers(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.produce("jobs", 0, "done")
	home.produce("jobs", 1, "old")
	starts := map[string]kgo.Offset{"latest": kgo.NewOffset().AtEnd(), "earliest": kgo.NewOffset().AtStart()}
	for group := range starts {
		home.commit(group, "jobs", 1)
	}
	runMirror(home, away, Options{}).awaitCheckpoint()
	waiting := map[string]*inbox{}
	for group, start := range starts {
		waiting[group] = away.startKafkaConsumer(kgo.ConsumerGroup(group), kgo.ConsumeResetOffset(start))
	}
	home.switchTo(away)
	away.produce("jobs", 1, "first")
	for group := range starts {
		away.awaitMember(group)
	}
	waiting["earliest"].await(t, "earliest", "first", "old")
	away.produce("jobs", 1, "second")
	waiting["earliest"].await(t, "earliest", "first", "old", "second")
	waiting["latest"].await(t, "latest", "first", "second")
}

func TestAPromotionNamesAGroupThatHasNeitherAnOffsetNorAConsumer(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.produce("jobs", 1, "backlog")
	home.commit("absent", "jobs", 0)
	runMirror(home, away, Options{}).awaitCheckpoint()
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	m, o := newMirror(home, away, Options{}), promptly(nil)
	o.Wait = 3 * time.Second
	_, err = m.Promote(home.ctx, o)
	must(t, err)
	offsets, err := away.admin.ReadGroupOffsets(away.ctx, "absent", map[string][]uint32{"jobs": {1}})
	if must(t, err); offsets[0].Committed != -1 || !strings.Contains(m.logged(), `before the producers" group=absent`) {
		t.Errorf("got the offset %d, want none, and a warning about the group", offsets[0].Committed)
	}
}

// The group lacks an offset only in the topic jobs. It has one in the topic events, and has never committed in the topic idle.
func TestAWaitingConsumerOfSeveralTopicsStartsBeforeTheProducers(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.create("events", 1)
	home.create("idle", 1)
	home.produce("jobs", 1, "old")
	home.commit("latest", "jobs", 0)
	home.commit("latest", "events", 0)
	runMirror(home, away, Options{}).awaitCheckpoint()
	client := away.kafkaClient(kgo.ConsumerGroup("latest"), kgo.ConsumeTopics("jobs", "events", "idle"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(100*time.Millisecond))
	waiting := away.receive(func(ctx context.Context, in *inbox) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
	}, func() {})
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	m := newMirror(home, away, Options{})
	_, err = m.Promote(home.ctx, promptly(nil))
	if must(t, err); strings.Contains(m.logged(), "has not started") {
		t.Fatal("the consumer did not start before the promotion")
	}
	away.produce("jobs", 1, "first")
	waiting.await(t, "latest", "first")
}

func TestAnInterruptedPromotionHoldsItsGroupsAgain(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 2)
	home.produce("jobs", 1, "backlog")
	home.commit("absent", "jobs", 0)
	runMirror(home, away, Options{}).awaitCheckpoint()
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	isHeld := func() bool {
		d, err := away.admin.DescribeTopic(away.ctx, "jobs")
		must(t, err)
		return holdsNow(&d, "absent")
	}
	ctx, interrupt := context.WithCancel(home.ctx)
	defer interrupt()
	m, result := newMirror(home, away, Options{}), make(chan error, 1)
	go func() {
		_, err := m.Promote(ctx, promptly(nil))
		result <- err
	}()
	processtest.Eventually(t, func() error { return processtest.Want(!isHeld(), "the group has not been released") })
	interrupt()
	if err := <-result; !errors.Is(err, context.Canceled) || !isHeld() {
		t.Errorf("got the error %v, and the group is held: %v; want a canceled promotion and a held group", err, isHeld())
	}
}

// A promotion has released the group, and was killed. No round checks all topics.
func TestAMirrorEndsAReleaseAsSoonAsTheSwitchIsCanceled(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.commit("started", "jobs", 0)
	m := newMirror(home, away, Options{})
	m.mode = modeRun
	must(t, m.updateTopics(home.ctx, true))
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	_, err = away.admin.AlterTopic(away.ctx, "jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	must(t, err)
	away.join("started", "jobs")
	isHeldAfterARound := func() bool {
		must(t, errors.Join(m.holdGroups(home.ctx, nil), m.updateTopics(home.ctx, false)))
		d, err := away.admin.DescribeTopic(away.ctx, "jobs")
		must(t, err)
		return holdsNow(&d, "started")
	}
	if isHeldAfterARound() {
		t.Fatal("the mirror has ended the release during the switch")
	}
	home.force()
	if !isHeldAfterARound() {
		t.Error("the group is still released after the switch was canceled")
	}
}

func TestAPromotionNamesAGroupThatHasOnlyJustStarted(t *testing.T) {
	s := startFixture(t)
	s.create("jobs", 1)
	s.join("late", "jobs")
	if absent := newMirror(s, s, Options{}).awaitConsumers(s.ctx, []string{"late"}, 0); len(absent) != 1 {
		t.Error("the group counts as started, although its consumers may not have found their positions")
	}
}

// A promotion has released the group and was killed, and the switch was canceled while no mirror was running.
func TestARestartedMirrorGivesAReleasedConsumerNoBacklog(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.commit("started", "jobs", 0)
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	away.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	client := away.kafkaClient(kgo.ConsumerGroup("started"), kgo.ConsumeTopics("jobs"), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(2*time.Second), kgo.FetchMaxWait(100*time.Millisecond))
	released := away.receive(func(ctx context.Context, in *inbox) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
	}, func() {})
	processtest.Eventually(t, func() error {
		topics, err := m.assignedTopics(away.ctx, "started")
		return processtest.Want(len(topics) > 0, "the consumer has no partition: %v", err)
	})
	home.produce("jobs", 0, "backlog")
	m = runMirror(home, away, Options{})
	awaitCopy(home, away, "jobs", 1)
	m.awaitRounds(10)
	released.await(t, "started")
}

func TestAMirrorReportsThatItDelaysATopic(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.commit("started", "jobs", 0)
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	away.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	away.startKafkaConsumer(kgo.ConsumerGroup("started"), kgo.SessionTimeout(5*time.Minute),
		kgo.RetryTimeout(time.Second)) // closing the client waits for its join, which is retried for a session timeout by default
	processtest.Eventually(t, func() error {
		topics, err := m.assignedTopics(away.ctx, "started")
		return processtest.Want(len(topics) > 0, "the consumer has no partition: %v", err)
	})
	runMirror(home, away, Options{})
	away.awaitSetting("jobs", keyProblem, `held group "started"`)
	expectStatus(home, away, "jobs", StateMirroring, "copying starts at")
}

// The source is not demoted, as in a migration.
func TestAMirrorEndsAReleaseOnlyOnceItsPromotionMustBeOver(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	m := checkTopics(home, away)
	away.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	must(t, m.updateTopics(home.ctx, true))
	away.wantHeld("started", false)
	m.topics["jobs"].releasedAt = m.topics["jobs"].releasedAt.Add(-releaseMax)
	must(t, m.updateTopics(home.ctx, true))
	away.wantHeld("started", true)
}
