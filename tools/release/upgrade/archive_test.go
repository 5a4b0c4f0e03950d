package upgrade

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Level 10 kept the archived jobs of a topic with retention.unfinished=delete, and later levels don't.
func TestArchivedJobsOfLevel10SurviveTheMigration(t *testing.T) {
	t.Parallel()
	old, current := withLevel(t, core.LevelOperations), currentRelease(t)
	s, ctx := &fixture{t, processtest.NewNode(t, "storage.retention-interval=100ms")}, processtest.Context(t)
	s.with(old).Start()
	admin := s.Connect().Admin()
	for _, topic := range []string{"jobs", "canary"} {
		s.ctl(old, "topic create "+topic+" --partitions 1")
		s.ctl(old, "produce "+topic, "invalid")
		s.work(topic+"-workers", topic, s.reject)
		s.ctl(old, "topic alter "+topic+" --config retention.ms=1s")
		processtest.Eventually(t, func() bool { // only the archive has the job then
			return must(admin.DescribeTopic(ctx, topic)).Partitions[0].LogStartOffset == 1
		})
	}
	s.ctl(old, "topic alter jobs --config retention.unfinished=delete")

	backup, target := t.TempDir(), processtest.Start(t)
	s.ctl(old, "backup "+backup+" jobs")
	target.Ctl.Run("restore " + backup)
	target.Ctl.Expect("queue describe jobs-workers -o json", `0 "dead":1`)

	s.Stop()
	s.with(current).Start()
	s.AwaitLog(`the topic can now grow","topic":"jobs"`)
	s.Ctl.Expect("topic describe jobs", `0 retention.unfinished +keep`)

	// Once the other topic has lost its job, retention has had its chance to delete this one's.
	s.Ctl.Run("topic alter canary --config retention.unfinished=delete --allow-data-loss")
	s.Ctl.Await("queue describe canary-workers -o json", `0 "dead":0`, `0 "dead":1`)
	s.Ctl.Expect("queue describe jobs-workers -o json", `0 "dead":1`)
}
