package upgrade

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// Level 10 kept the archived jobs of a topic with retention.unfinished=delete, and later levels don't.
func TestArchivedJobsOfLevel10AreNotDeletedSilently(t *testing.T) {
	var old release
	for _, s := range sources(t) {
		if s.level == core.LevelOperations {
			old = s.build(t)
		}
	}
	if old.dir == "" {
		t.Skip("no release has level 10")
	}
	current := release{processtest.Programs(t), core.LevelNewest}
	s, ctx := &fixture{t, processtest.NewNode(t, "storage.retention-interval=100ms")}, processtest.Context(t)
	s.with(old).Start()
	client := s.Connect()
	for _, topic := range []string{"jobs", "kept"} {
		s.Ctl.Run("topic create " + topic + " --partitions 1")
		s.Ctl.Run("produce "+topic, "invalid")
		worker := must(client.NewQueueConsumer(topic+"-workers", pulsemq.QueueTopics(topic)))
		must(0, must(worker.Poll(ctx)).Reject("on purpose").Wait(ctx))
		must(0, worker.Close(ctx))
		s.Ctl.Run("topic alter " + topic + " --config retention.ms=1s")
		processtest.Eventually(t, func() bool { // only the archive has the job then
			return must(client.Admin().DescribeTopic(ctx, topic)).Partitions[0].LogStartOffset == 1
		})
	}
	s.Ctl.Run("topic alter jobs --config retention.unfinished=delete")
	const named = `(?s).*retention.unfinished=delete: jobs \(1 job\);`
	s.Ctl.Expect("upgrade check --with "+current.dir+"/pulsemq", "[03] "+named)

	backup, target := t.TempDir(), processtest.Start(t)
	s.ctl(old, "backup "+backup+" jobs")
	oldCtl := processtest.CLI{T: t, Program: old.dir + "/pulsectl", Flags: target.Ctl.Flags}
	oldCtl.Expect("restore "+backup, "1 (?s).*would delete its archived dead jobs")
	target.Ctl.Run("topic delete jobs --execute")
	target.Ctl.Run("restore " + backup)
	target.Ctl.Expect("queue describe jobs-workers -o json", `0 .*"dead":1`)

	s.Stop()
	s.with(current).Start()
	s.Ctl.Expect("upgrade check", "[03] "+named)
	s.Ctl.Expect("upgrade finalize", "0 "+named+".*--force")
	s.Ctl.Expect("upgrade finalize --execute", "1 "+named+".*--force")
	s.Ctl.Expect("upgrade status -o json", `0 .*"finalized":10`)
	s.Ctl.Expect("upgrade finalize --execute --force -o json", `0 (?s).*"deleted_dead_jobs":\[{"topic":"jobs","jobs":1}\]`)
	dead := func(group string) uint64 { return must(client.Admin().DescribeQueue(ctx, group))[0].Dead }
	processtest.Eventually(t, func() bool { return dead("jobs-workers") == 0 })
	if jobs := dead("kept-workers"); jobs != 1 {
		t.Errorf("the topic that was not named has %d dead jobs, want 1", jobs)
	}
}
