package mirror

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// inbox has the values that a group's consumer has received.
type inbox struct {
	mu     sync.Mutex
	values []string
}

func (in *inbox) add(value []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.values = append(in.values, string(value))
}

// await waits for as many values as are wanted, and then compares them.
func (in *inbox) await(t *testing.T, group string, want ...string) {
	t.Helper()
	var got []string
	processtest.Eventually(t, func() error {
		in.mu.Lock()
		defer in.mu.Unlock()
		got = slices.Sorted(slices.Values(in.values))
		return processtest.Want(len(got) >= len(want), "group %s has received %q, want %q", group, got, want)
	})
	if !slices.Equal(got, want) {
		t.Errorf("group %s has received %q, want %q", group, got, want)
	}
}

// receive calls poll until the test ends, and then calls end.
func (s *fixture) receive(poll func(context.Context, *inbox), end func()) *inbox {
	in := new(inbox)
	ctx, cancel := context.WithCancel(s.ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			poll(ctx, in)
		}
	})
	s.t.Cleanup(func() { cancel(); polling.Wait(); end() })
	return in
}

func (s *fixture) startWorker(group string) *inbox {
	worker, err := s.client.NewQueueConsumer(group, pulsemq.QueueTopics("jobs"))
	must(s.t, err)
	return s.receive(func(ctx context.Context, in *inbox) {
		if job, err := worker.Poll(ctx); err == nil {
			in.add(job.Value)
			job.Ack()
		} else if ctx.Err() == nil {
			in.add([]byte(err.Error()))
			<-ctx.Done()
		}
	}, func() { _ = worker.Close(s.ctx) })
}

func (s *fixture) startConsumer(group string, topics pulsemq.GroupOption) *inbox {
	consumer, err := s.client.NewGroupConsumer(group, topics)
	must(s.t, err)
	return s.receive(func(ctx context.Context, in *inbox) {
		records, err := consumer.Poll(ctx)
		for _, r := range records {
			in.add(r.Value)
		}
		consumer.AckBatch(records)
		if err != nil && ctx.Err() == nil {
			in.add([]byte(err.Error()))
			<-ctx.Done()
		}
	}, func() { _ = consumer.Close(s.ctx) })
}

func (s *fixture) startKafkaConsumer(options ...kgo.Opt) *inbox {
	client := s.kafkaClient(append(options, kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.MetadataMaxAge(200*time.Millisecond), kgo.HeartbeatInterval(200*time.Millisecond))...)
	return s.receive(func(ctx context.Context, in *inbox) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { in.add(r.Value) })
	}, func() {})
}

func (s *fixture) awaitMember(group string) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		d, err := s.admin.DescribeGroup(s.ctx, group)
		return errors.Join(err, processtest.Want(len(d.Members) > 0, "group %s has no members", group))
	}, pulsemq.ErrUnknownGroup)
}

// finish acks a group's next jobs.
func (s *fixture) finish(group string, jobs int) {
	s.t.Helper()
	worker, err := s.client.NewQueueConsumer(group, pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand())
	must(s.t, err)
	for range jobs {
		job, err := worker.Poll(s.ctx)
		must(s.t, err)
		must(s.t, job.Ack().Wait(s.ctx))
	}
	must(s.t, worker.Close(s.ctx))
}

func TestWorkersThatWaitAtTheStandbyRunOnlyUnfinishedJobs(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b", "c")
	waiting := map[string]*inbox{"native": destination.startWorker("native"),
		"share": destination.startKafkaConsumer(kgo.ShareGroup("share"))}
	local := destination.startWorker("local")
	for group := range waiting {
		source.finish(group, 1)
	}
	destination.awaitMember("native")
	m := runMirror(source, destination, Options{Groups: Select(nil, []string{"local"})})
	local.await(t, "local", "a", "b", "c")
	m.awaitCheckpoint()
	for group := range waiting { // the mirror copies the state of a group that has members
		destination.awaitMember(group)
		source.finish(group, 1)
		destination.awaitCommitted(group, "jobs", 2)
	}
	m.awaitCheckpoint()
	wantGroupProblem(source, destination, "")
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	for group, in := range waiting {
		in.await(t, group, "c")
	}
}

func TestConsumersThatWaitAtTheStandbyContinueAtTheSourcesOffsets(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b", "c")
	waiting := map[string]*inbox{
		"native":   destination.startConsumer("native", pulsemq.GroupTopics("jobs")),
		"pattern":  destination.startConsumer("pattern", pulsemq.GroupPattern("job.*")),
		"classic":  destination.startKafkaConsumer(kgo.ConsumerGroup("classic")),
		"consumer": destination.startKafkaConsumer(kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer()),
	}
	members := map[string]*kgo.Client{}
	for group := range waiting {
		source.commit(group, "jobs", 1)
		members[group] = source.join(group, "jobs")
	}
	destination.awaitMember("native")
	destination.awaitMember("pattern")
	local := destination.startConsumer("local", pulsemq.GroupTopics("jobs"))
	m := runMirror(source, destination, Options{Groups: Select(nil, []string{"local"})})
	local.await(t, "local", "a", "b", "c")
	for group, member := range members {
		must(t, member.CommitRecords(source.ctx, &kgo.Record{Topic: "jobs", Offset: 1, LeaderEpoch: -1}))
		destination.awaitCommitted(group, "jobs", 2)
	}
	m.awaitCheckpoint()
	wantGroupProblem(source, destination, "")

	m.stop()
	destination.force()
	for group, in := range waiting {
		in.await(t, group, "c")
	}
}

// wantGroupProblem checks that status and check report that one group is in use, or none if its name is empty.
func wantGroupProblem(source, destination *fixture, group string) {
	t := source.t
	t.Helper()
	topics, err := newMirror(source, destination, Options{}).Inspect(source.ctx)
	must(t, err)
	if got := topics[0].Problem; strings.Contains(got, "it has consumers") != (group != "") || !strings.Contains(got, group) {
		t.Errorf("the status has the problem %q, want one for the group %q", got, group)
	}
	differences, err := newMirror(source, destination, Options{}).Check(source.ctx)
	must(t, err)
	var inUse []string
	for _, d := range differences {
		if d.Severity == Critical && d.Kind == "group" {
			inUse = append(inUse, d.Names...)
		}
	}
	if strings.Join(slices.Compact(inUse), ",") != group { // its offsets may be reported as missing too
		t.Errorf("the check found problems with the groups %q, want %q", inUse, group)
	}
}

func TestAGroupThatAlsoWorksOnALocalTopicIsAProblem(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b")
	source.finish("workers", 1)
	destination.create("local", 1)
	worker, err := destination.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs", "local"))
	must(t, err)
	destination.awaitMember("workers")
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("jobs", "0-2")
	destination.awaitSetting("jobs", keyProblem, "it has consumers at the destination")
	m.stop()
	destination.alter("jobs", pulsemq.TopicChange{Unset: []string{keyProblem}})
	wantGroupProblem(source, destination, "workers")
	must(t, worker.Close(destination.ctx))
	runMirror(source, destination, Options{})
	destination.awaitCommitted("workers", "jobs", 1)
}
