package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Release 0.3 recorded its replays of dead letters in groups. Later replays must skip what it has sent.
func TestReplaysBeforeLevel9AreNotRepeated(t *testing.T) {
	t.Parallel()
	old, current := withLevel(t, core.LevelJobs-1), currentRelease(t)
	s := &fixture{t, processtest.NewNode(t)}
	replay := func(r release, filter string, want int) {
		t.Helper()
		out := s.ctl(r, "dlq replay jobs.dead --execute -o json"+filter)
		if !strings.Contains(out, fmt.Sprintf(`"records":%d,"targets"`, want)) {
			t.Fatalf("a replay of level %d%s printed %s, want %d records", r.level, filter, out, want)
		}
	}
	s.with(old).Start()
	s.ctl(old, "queue create jobs --partitions 1")
	s.failJobs(old, 0, 2)
	replay(old, "", 2)
	s.failJobs(old, 2, 12)
	replay(old, " --filter key=2", 2)
	replay(old, " --filter message=0@6", 1)
	s.Stop()

	s.with(current).Start()
	replay(current, " --filter key=2", 0)
	replay(current, " --filter key=1", 1)
	replay(current, " --filter key=0", 2)
	replay(current, " --filter key=0", 0)
	replay(current, "", 4)
	replay(current, "", 0)

	got, want := strings.Fields(s.ctl(current, "consume jobs --follow -n 24")), strings.Fields(numbers(0, 12)+numbers(0, 12))
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the topic has the jobs %v, want each of them twice", got)
	}
}

// failJobs sends the jobs [from, to), whose keys are their numbers modulo 5, and dead-letters them. It
// acks the replayed jobs that come before them.
func (s *fixture) failJobs(r release, from, to int) {
	client, ctx := s.Connect(), processtest.Context(s.T)
	producer := must(client.NewProducer())
	for n := from; n < to; n++ {
		must(producer.Send(ctx, &pulsemq.Message{Topic: "jobs", Key: fmt.Append(nil, n%5), Value: fmt.Append(nil, n)}))
	}
	worker := must(client.NewQueueConsumer("jobs", pulsemq.QueueTopics("jobs")))
	for n := from; n < to; {
		if job := must(worker.Poll(ctx)); string(job.Value) == fmt.Sprint(n) {
			must(0, job.Reject("on purpose").Wait(ctx))
			n++
		} else {
			must(0, job.Ack().Wait(ctx))
		}
	}
	must(0, worker.Close(ctx))
	s.ctl(r, fmt.Sprint("consume jobs.dead --follow -n ", to))
}
