package mirror

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func (s *fixture) tryDemote(selected Options, o DemoteOptions) (*Demotion, error) {
	selected.Interval, selected.Timeout = 20*time.Millisecond, processtest.Patience
	if o.Execute, o.Wait = true, processtest.Patience; o.Waiting == nil {
		o.Waiting = func([]Obstacle) {}
	}
	return New(nil, s.admin, selected).Demote(s.ctx, o)
}

// switchTo demotes a cluster and promotes its standby.
func (s *fixture) switchTo(standby *fixture) {
	s.t.Helper()
	_, err := s.tryDemote(Options{}, DemoteOptions{})
	must(s.t, err)
	_, err = newMirror(s, standby, Options{}).Promote(s.ctx, promptly(nil))
	must(s.t, err)
}

func (s *fixture) setCron(name string) {
	s.t.Helper()
	_, err := s.admin.SetSchedule(s.ctx, pulsemq.Schedule{Name: name, Cron: "0 9 29 2 *", Message: pulsemq.Message{Topic: "jobs"}})
	must(s.t, err)
}

func (s *fixture) deleteCron(name string) {
	s.t.Helper()
	_, err := s.admin.DeleteSchedule(s.ctx, "jobs", name)
	must(s.t, err)
}

func (s *fixture) isPaused() bool {
	entries, err := s.admin.QueueConfig(s.ctx, "workers")
	must(s.t, err)
	return slices.ContainsFunc(entries, func(e pulsemq.QueueConfigEntry) bool { return e.Key == "paused" && e.Changed })
}

func (s *fixture) wantPaused(want bool) {
	s.t.Helper()
	if got := s.isPaused(); got != want {
		s.t.Fatalf("the group is paused: %v, want %v", got, want)
	}
}

// Both mirrors keep running.
func TestRoundTripsKeepSettingsPausesAndSchedules(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1, "remote.storage.enable=true", keyAhead+"=1m")
	home.produce("jobs", 0, "done", "dead")
	home.work(2, byName)
	home.send(delayed("canceled", time.Hour), delayed("kept", time.Hour))
	home.setCron("first")
	must(t, home.admin.PauseQueue(home.ctx, "workers"))
	runMirror(home, away, Options{}).awaitCheckpoint()
	home.switchTo(away)
	away.wantPaused(true)

	must(t, away.admin.ResumeQueue(away.ctx, "workers"))
	must(t, away.admin.CancelByKey(away.ctx, "jobs", []byte("canceled")))
	away.setCron("second")
	away.wantEnded(1, away.admin.RequeueDead) // the group is now behind the one at home
	away.produce("jobs", 0, "new")
	want := away.pending()
	runMirror(away, home, Options{}).awaitCheckpoint()
	expectStatus(home, away, "jobs", StatePromoted, "") // home's new messages are not late writes
	away.switchTo(home)
	if got := home.pending(); len(got) != 3 || !slices.Equal(got, want) || home.setting("jobs", keyTiered) != "true" {
		t.Fatalf("home has the scheduled messages %v, want %v in a tiered topic", got, want)
	}
	if got := home.setting("jobs", keyAhead); got != "1m" {
		t.Errorf("home has %s=%s, want its own 1m", keyAhead, got)
	}
	home.wantPaused(false)
	home.wantRun("dead/1", "new/1")

	awaitCopy(home, away, "jobs", 4)
	home.switchTo(away)
	if got := away.pending(); !slices.Equal(got, want) {
		t.Errorf("after another switch, the scheduled messages are %v, want %v", got, want)
	}
	away.wantRun()
}

func TestADemotionWaitsForJobsInFlightAndStartsNoOthers(t *testing.T) {
	s := startFixture(t)
	s.create("dead", 1)
	s.create("jobs", 1, "dead.letter.topic=dead")
	s.produce("jobs", 0, "running", "waiting")
	worker, err := s.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand())
	must(t, err)
	defer worker.Close(s.ctx)
	job, err := worker.Poll(s.ctx)
	must(t, err)
	next := make(chan string, 1)
	_, err = s.tryDemote(Options{}, DemoteOptions{Waiting: func([]Obstacle) {
		if job != nil {
			go func() { next <- nextJob(s, worker) }()
			must(t, job.Reject("invalid").Wait(s.ctx))
			job = nil
		}
	}})
	if must(t, err); job != nil || len(s.records("dead")) != 1 || len(next) > 0 {
		t.Fatal("want the demotion to wait for the running job and its dead letter, and to start no other job")
	}
	s.force()
	if got := <-next; got != "waiting" {
		t.Errorf("after the demotion was undone, the worker got %q, want the waiting job", got)
	}
}

// nextJob returns the value of a worker's next job, or the text of a permanent error.
func nextJob(s *fixture, worker *pulsemq.QueueConsumer) string {
	for {
		job, err := worker.Poll(s.ctx)
		if err == nil {
			job.Ack()
			return string(job.Value)
		} else if !strings.Contains(err.Error(), "mirror") {
			return err.Error()
		}
	}
}

func TestAMirrorTakesOverOnlyUnusedTopics(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	for _, s := range []*fixture{source, destination} {
		_, err := s.admin.CreateQueue(s.ctx, pulsemq.QueueSpec{Name: "jobs", Group: "workers", Partitions: 1})
		must(t, err)
		s.setCron("both")
		s.create("delayed", 1)
	}
	destination.setCron("extra")
	destination.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyTiered: "true"}})
	source.create("wider", 1)
	destination.create("wider", 2)
	producer, err := destination.client.NewProducer()
	must(t, err)
	_, err = producer.Send(destination.ctx, &pulsemq.Message{Topic: "delayed", Delay: time.Hour})
	must(t, err)
	source.produce("jobs", 0, "done", "ready")
	source.work(1, byName)
	expectStatus(source, destination, "jobs", StateMissing, "")

	destination.wantKept(source, destination.pending())
	m := runMirror(source, destination, Options{DiscardScheduled: true})
	m.awaitState("delayed", StateSkipped, "ordinary topic")
	m.awaitState("wider", StateSkipped, "2 partitions here")
	awaitCopy(source, destination, "jobs", 2)
	m.awaitCheckpoint()
	destination.force()
	if got, want := destination.pending(), source.pending(); !slices.Equal(got, want) || destination.setting("jobs", keyTiered) != "true" {
		t.Errorf("got the schedules %v, want %v in a tiered topic", got, want)
	}
	destination.wantRun("ready/1")
}

// An application that creates its topics was deployed at the standby first.
func TestAMirrorTakesOverUnusedTopicsWhoseClassicConsumerIsWaiting(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	for _, s := range []*fixture{home, away} {
		s.create("jobs", 1)
		s.create("events", 1)
	}
	client := away.kafkaClient(kgo.ConsumerGroup("waiting"), kgo.ConsumeTopics("jobs", "events"), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(2*time.Second), kgo.FetchMaxWait(100*time.Millisecond))
	received := away.receive(func(ctx context.Context, in *inbox) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
	}, func() {})
	processtest.Eventually(t, func() error {
		topics, err := newMirror(home, away, Options{}).assignedTopics(away.ctx, "waiting")
		return processtest.Want(len(topics) == 2, "the consumer has partitions of %v: %v", topics, err)
	})
	home.commit("waiting", "jobs", 0)
	home.produce("jobs", 0, "job")
	home.produce("events", 0, "event")
	m := runMirror(home, away, Options{})
	awaitCopy(home, away, "jobs", 1)
	awaitCopy(home, away, "events", 1)
	m.awaitRounds(10)
	received.await(t, "waiting")
}

func TestAMirrorInTheWrongDirectionTakesOverNothing(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("empty", 1)
	runMirror(home, away, Options{}).awaitState("empty", StateMirroring, "")
	m := runMirror(away, home, Options{})
	m.awaitState("empty", StateSkipped, "ordinary topic")
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	m.awaitState("empty", StateStopped, "has not been promoted yet")
	away.force()
	m.awaitState("empty", StateMirroring, "")
}

func TestFailbackAfterAForcedPromotionDiscardsOnlyWhatDiffers(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("dead", 1, "remote.storage.enable=true")
	home.create("jobs", 1, "dead.letter.topic=dead")
	must(t, home.admin.AlterQueue(home.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{keyDeadLetter: "dead"}}))
	home.produce("jobs", 0, "copied")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	home.produce("dead", 0, "not copied")
	away.force()
	away.produce("dead", 0, "new 1", "new 2")
	if _, err := home.tryDemote(only("dead"), DemoteOptions{Discard: true}); err == nil || home.setting("dead", keyMirror) == "true" {
		t.Fatalf("got %v, want no change to the dead-letter topic of a writable topic", err)
	}

	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	m = runMirror(away, home, Options{})
	m.awaitState("jobs", StateMirroring, "")
	m.awaitState("dead", StateStopped, "--discard")
	m.stop()
	if got := home.records("dead"); len(got) != 1 {
		t.Fatalf("got %v, want the uncopied message to stay until it is discarded", got)
	}
	_, err = home.tryDemote(only("dead"), DemoteOptions{Discard: true})
	must(t, err)
	topics, groups, err := m.deadLetterUsers(home.ctx, "dead")
	if must(t, err); len(topics) != 1 || len(groups) != 1 || home.setting("dead", keyTiered) != "true" {
		t.Fatalf("the dead-letter topic has the users %v and %v, want both, and it must stay tiered", topics, groups)
	}
	runMirror(away, home, Options{})
	awaitCopy(away, home, "dead", 2)
	away.switchTo(home)
	home.wantRun("copied/1")
}

func TestAPromotionWaitsForAHeldGroupThatStillHasPartitions(t *testing.T) {
	home, away := startMirrored(t)
	home.commit("classic", "t", 0)
	consumer := home.join("classic", "t")
	interrupted := errors.New("interrupted")
	ctx, interrupt := context.WithCancelCause(home.ctx)
	defer interrupt(nil)
	_, err := newMirror(away, home, Options{}).Demote(ctx, DemoteOptions{Execute: true, Wait: processtest.Patience,
		Waiting: func([]Obstacle) {
			if home.setting("t", keyHeld) != "" {
				interrupt(interrupted)
			}
		}})
	if err == nil || !errors.Is(context.Cause(ctx), interrupted) {
		t.Fatalf("got %v, want the demotion to wait for the consumer", err)
	}
	waited := false
	_, err = newMirror(home, away, Options{}).Promote(home.ctx, promptly(func(obstacles []Obstacle) {
		if !waited && has(obstacles, ReasonGroup) {
			waited = true
			consumer.LeaveGroup()
		}
	}))
	if must(t, err); !waited {
		t.Error("the topic was promoted while a consumer had its partition at the source")
	}
}

func TestATopicStaysWritableIfAProducerPrecedesTheTakeover(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	s := sourceTopic{name: "t", id: source.create("t", 1), leaders: make([]leader, 1)}
	destination.create("t", 1)
	empty, err := destination.admin.AwaitLeaders(destination.ctx, "t")
	must(t, err)
	destination.produce("t", 0, "first")
	m, result := newMirror(source, destination, Options{}), new(topic)
	m.mode = modeRun
	_, err = m.checkExisting(destination.ctx, result, s, &empty)
	if must(t, err); result.state != StateSkipped || !errors.Is(result.problem, errOrdinary) {
		t.Errorf("the topic is %s with the problem %v, want it to be skipped as an ordinary topic", result.state, result.problem)
	}
	destination.produce("t", 0, "second")
	expectStatus(source, destination, "t", StateSkipped, "ordinary topic")
}

// A description has a topic's settings from one moment, and its partitions' ends from a later one.
func TestAStatusOrCheckDuringATakeoverDoesNotAdviseDiscardingTheTopic(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	old := runMirror(home, away, Options{})
	old.awaitCheckpoint()
	old.stop()
	home.switchTo(away)
	d, err := home.admin.DescribeTopic(home.ctx, "jobs")
	must(t, err)
	away.produce("jobs", 0, "new")
	runMirror(away, home, Options{})
	awaitCopy(away, home, "jobs", 1)
	later, err := home.admin.DescribeTopic(home.ctx, "jobs")
	must(t, err)
	d.Partitions = later.Partitions

	status, inspected := newMirror(away, home, Options{}), &topic{name: "jobs"}
	sources, err := status.connect(home.ctx)
	must(t, err)
	c, checked := newCheck(status.Mirror), d
	c.tryExisting(home.ctx, sources[0], &checked)
	wantDifferences(t, c.differences())
	if must(t, status.updateDescribed(home.ctx, inspected, sources[0], &d)); inspected.state != StateMirroring {
		t.Errorf("the topic is %v, and has the problem: %v", inspected.state, inspected.problem)
	}
}
