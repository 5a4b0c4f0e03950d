package operate

import (
	"fmt"
	"os/exec"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// failJobs creates the queue "jobs" and dead-letters count jobs, whose keys alternate between 0 and 1.
func failJobs(t *testing.T, client *pulsemq.Client, partitions uint32, count int) {
	ctx := processtest.Context(t)
	_, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "jobs", Partitions: partitions})
	processtest.Must(t, err)
	producer, err := client.NewProducer()
	processtest.Must(t, err)
	for i := range count {
		processtest.Must(t, producer.SendAsync(ctx, &pulsemq.Message{Topic: "jobs", ID: fmt.Sprint(i),
			Key: fmt.Append(nil, i%2), Partition: pulsemq.PartitionNumber(uint32(i) % partitions)},
			func(pulsemq.Result, error) {}))
	}
	processtest.Must(t, producer.Close(ctx))
	worker, err := client.NewQueueConsumer("jobs", pulsemq.QueueTopics("jobs"))
	processtest.Must(t, err)
	for range count {
		job, err := worker.Poll(ctx)
		processtest.Must(t, err)
		job.Reject("no")
	}
	processtest.Must(t, worker.Close(ctx))
	processtest.Eventually(t, func() bool { return countDeadLetters(t, client, pulsemq.DeadLetterWaiting) == count })
}

func countDeadLetters(t *testing.T, client *pulsemq.Client, state pulsemq.DeadLetterState) int {
	states, err := ReadDeadLetterStates(processtest.Context(t), client.Admin(), "jobs.dead", AllPartitions)
	processtest.Must(t, err)
	return int(countState(states, state))
}

// timesSent counts the jobs in the topic by ID, once it has want of them.
func timesSent(t *testing.T, client *pulsemq.Client, want int) (times map[string]int) {
	processtest.Eventually(t, func() error {
		ctx, total := processtest.Context(t), 0
		times = map[string]int{}
		partitions, err := partitionsOf(ctx, client.Admin(), "jobs", AllPartitions)
		processtest.Must(t, err)
		for _, p := range partitions {
			processtest.Must(t, readRange(ctx, client, "jobs", p.Number, 0, p.HighWatermark, func(r *pulsemq.Record) bool {
				times[r.ID()]++
				total++
				return true
			}))
		}
		return processtest.Want(total >= want, "the topic has %d jobs, want %d", total, want)
	})
	return times
}

func TestReplaysSendEachDeadLetterOnceThroughCrashes(t *testing.T) {
	const jobs = 900
	c := processtest.StartCluster(t, 3)
	client, ctl := c.Connect(), processtest.Pulsectl(t, c.Brokers())
	failJobs(t, client, 3, jobs)
	var replays []*exec.Cmd
	for _, filter := range []string{"key=0", "topic=jobs", "group=jobs"} {
		cmd := ctl.Command("dlq", "replay", "jobs.dead", "--execute", "--rate", "100", "--filter", filter)
		processtest.Must(t, cmd.Start())
		replays = append(replays, cmd)
	}
	processtest.Eventually(t, func() bool { return countDeadLetters(t, client, pulsemq.DeadLetterReplayed) >= 60 })
	processtest.Must(t, replays[2].Process.Kill())
	c.Nodes[0].Crash()
	if countDeadLetters(t, client, pulsemq.DeadLetterWaiting) == 0 {
		t.Fatal("the replays finished before the crashes")
	}
	processtest.Must(t, replays[0].Wait())
	processtest.Must(t, replays[1].Wait())
	if replays[2].Wait() == nil {
		t.Fatal("the killed replay succeeded")
	}
	ctl.Expect("dlq replay jobs.dead --execute -o json", `0 .*"before":900,"records":0`)
	for id, times := range timesSent(t, client, 2*jobs) {
		if times != 2 {
			t.Errorf("job %s was replayed %d times", id, times-1)
		}
	}
}

func TestTheSDKReplaysAndDiscardsOneDeadLetter(t *testing.T) {
	client := processtest.Start(t).Connect()
	failJobs(t, client, 1, 3)
	a, ctx := client.Admin(), processtest.Context(t)
	want := func(want bool) func(bool, error) {
		return func(got bool, err error) {
			if t.Helper(); got != want || err != nil {
				t.Fatalf("got %v and %v, want %v", got, err, want)
			}
		}
	}
	want(true)(a.ReplayDeadLetter(ctx, "jobs.dead", 0, 0, false))
	want(false)(a.ReplayDeadLetter(ctx, "jobs.dead", 0, 0, false))
	want(false)(a.DiscardDeadLetter(ctx, "jobs.dead", 0, 0))
	want(true)(a.DiscardDeadLetter(ctx, "jobs.dead", 0, 1))
	want(false)(a.ReplayDeadLetter(ctx, "jobs.dead", 0, 1, false))
	want(true)(a.ReplayDeadLetter(ctx, "jobs.dead", 0, 0, true))
	if d, err := a.DescribeDeadLetters(ctx, "jobs.dead", 0); err != nil || d.Waiting != 1 ||
		d.State(0) != pulsemq.DeadLetterReplayed || d.State(1) != pulsemq.DeadLetterDiscarded {
		t.Errorf("got %+v and %v, want one message in each state", d, err)
	}
	if times := timesSent(t, client, 5); times["0"] != 3 || times["1"] != 1 || times["2"] != 1 {
		t.Errorf("the jobs are in the topic %v times, want job 0 three times and the others once", times)
	}
	processtest.Must(t, a.DeleteGroup(ctx, "jobs"))
	if sent, err := a.ReplayDeadLetter(ctx, "jobs.dead", 0, 2, false); sent || err == nil {
		t.Error("a job was replayed to a group that no longer exists")
	}
}

// Without its settings, a replay can't tell whether it would delete jobs there.
func TestAReplayFailsIfItCannotDescribeTheDestination(t *testing.T) {
	client := processtest.StartCluster(t, 1).Connect()
	processtest.Must(t, client.Close())
	for _, to := range []string{"", "jobs"} {
		r := &Replay{client: client, topics: map[string]int{"jobs": 1}, destinations: map[string]*destination{}}
		r.options.To = to
		if _, err := r.destination(t.Context(), "jobs"); err == nil {
			t.Errorf("with --to %q, the replay accepted a destination that it could not describe", to)
		}
	}
}

func TestAReplaySkipsWhatFilteredReplaysSentBeforeLevel9(t *testing.T) {
	n := processtest.Start(t)
	client := n.Connect()
	failJobs(t, client, 1, 8)
	for group, next := range map[string]int64{replayGroup("jobs.dead", "jobs", nil): 2,
		replayGroup("jobs.dead", "", []DeadLetterFilter{{"key", "1"}}): 6} {
		processtest.Must(t, client.Admin().SeekGroup(processtest.Context(t), group, "jobs.dead", map[uint32]int64{0: next}, false))
	}
	n.Ctl.Expect("dlq replay jobs.dead --execute -o json", `0 .*"before":4,"records":4`)
}
