package upgrade

import (
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The group's only member is away while the broker migrates, crashes and starts again.
func TestAGroupOfRelease03KeepsItsDeadLetterTopicThroughRestarts(t *testing.T) {
	t.Parallel()
	old, current := withLevel(t, core.LevelJobs-1), currentRelease(t)
	s, ctx := &fixture{t, processtest.NewNode(t)}, processtest.Context(t)
	joinAndLeave := func() {
		t.Helper()
		member := must(s.Connect().NewGroupConsumer("archive", pulsemq.GroupPattern("jobs.*"),
			pulsemq.GroupInstance("only"), pulsemq.GroupSessionTimeout(5*time.Minute)))
		if got := must(member.Poll(ctx))[0].Topic; got != "jobs.dead" {
			t.Fatalf("the group has received a message of %s", got)
		}
		must(0, member.Close(ctx))
	}
	s.with(old).Start()
	s.ctl(old, "queue create jobs --partitions 1")
	s.ctl(old, "produce jobs.dead", "before")
	joinAndLeave()
	s.Stop()

	s.with(current).Start()
	s.Crash()
	s.Start()
	s.Ctl.Run("produce jobs.dead", "after")
	joinAndLeave()
}
