package outage

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestARunningJobSurvivesAPowerCutOnItsOnlyAttempt(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprintf("nodes=%d", nodes), func(t *testing.T) {
			s := newScene(outage{fault: faults()[0], nodes: nodes})
			defer s.AbandonProcesses()
			defer s.ReplaceEntropy()()
			s.configure()
			s.StartNodes()
			s.Await(world.HealTime, s.AllServe)
			g, finishJobs := s.startSlowJobs()
			s.cutPower()
			s.Await(world.HealTime, s.AllServe)
			s.Sleep(20e9)
			finishJobs()
			s.Await(resumeTime, g.Missing)
			for offset := range int64(slowJobs) {
				if job := g.Job(offset); !job.Acked || len(job.Attempts) != 1 {
					s.Fail("job %d was not acked in its only attempt: %+v", offset, *job)
				}
			}
			if s.Failed != nil {
				t.Fatalf("with -seed %d: %v", *seed, s.Failed)
			}
		})
	}
}

const slowJobs = 4

// startSlowJobs returns once workers are running jobs with a delivery limit of 1. They ack them when finish is called.
func (s *scene) startSlowJobs() (g *client.QueueGroup, finish func()) {
	c := s.AddWorkload("jobs")
	c.OwnTiering = true
	t, deadLetters := c.NewReplicatedTopic(), c.NewReplicatedTopic()
	t.Grouped, deadLetters.DeadLetters = true, true
	t.Resize(1)
	deadLetters.Resize(1)
	t.Set("dead.letter.topic", deadLetters.Name)
	t.Set("queue.max.deliveries", 1)
	t.Set("queue.ack.timeout.ms", 300_000)
	c.CreateAll(deadLetters, t)
	send(t.Partitions[0], c.NewSizedBatch(t.Partitions[0], slowJobs, 100).Data, func() {})
	c.NewQueueGroup(t, deadLetters)

	g = c.Queues[0]
	var acks []func()
	g.Handle = func(w *client.Worker, r proto.LeasedRange) {
		acks = append(acks, func() {
			w.Work = append(w.Work, proto.SettledRange{BaseOffset: r.BaseOffset, NextOffset: r.NextOffset,
				Attempt: r.Attempt, Outcome: proto.SettlementAck})
		})
	}
	s.Await(world.HealTime, func() string {
		if len(g.Job(slowJobs-1).Attempts) == 0 {
			return "the jobs have not started"
		}
		return ""
	})
	return g, func() {
		for _, ack := range acks {
			ack()
		}
	}
}
