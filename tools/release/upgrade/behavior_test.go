package upgrade

import (
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAnUpgradeKeepsEachReleasesBehavior(t *testing.T) {
	t.Parallel()
	eachRelease(t, hasBuckets, func(t *testing.T, old, current release) {
		t.Run("drill", func(t *testing.T) { drillAgainst(t, old, current) })
		t.Run("pattern", func(t *testing.T) { archiveThroughAnUpgrade(t, old, current) })
	})
}

// drillAgainst restores a broker of an earlier release with this build. The broker must keep uploading, and
// must find the hold once it is upgraded.
func drillAgainst(t *testing.T, old, current release) {
	bucket := "remote.url=" + t.TempDir()
	s, drill := &fixture{t, processtest.NewNode(t, bucket)}, processtest.NewNode(t, bucket)
	s.with(old).Start()
	s.ctl(old, "topic create events --partitions 1 --config remote.storage.enable=true")
	s.ctl(old, "remote flush --wait")
	want := "0 ignores holds"
	if old.level >= core.LevelOperations { // it honors holds, so there is nothing to warn of
		want = "0 They are held"
	}
	processtest.CLI{T: t, Program: drill.Program, Flags: slices.Concat([]string{"remote", "restore"}, drill.Arguments)}.
		Expect(s.Connect().ClusterID()+" --execute --data-dir "+drill.Data, want)
	for _, r := range []release{old, current} {
		s.Stop() // a broker checks the bucket at startup
		s.with(r).Start()
		s.ctl(r, "produce events", "later")
		s.ctl(r, "remote flush --wait")
	}
	s.Ctl.Expect("remote status", "0 Objects are held")
}

// archiveThroughAnUpgrade checks that a consumer group's pattern matches the same topics after an upgrade.
func archiveThroughAnUpgrade(t *testing.T, old, current release) {
	s, ctx := &fixture{t, processtest.NewNode(t)}, processtest.Context(t)
	s.with(old).Start()
	s.ctl(old, "queue create jobs --partitions 1")
	client, want := s.Connect(), 1
	if old.level < core.LevelJobs {
		want = 2
	}
	// Each call adds a member, which makes the group resolve its pattern again.
	var members []*pulsemq.GroupConsumer
	join := func() {
		t.Helper()
		members = append(members, must(client.NewGroupConsumer("archive", pulsemq.GroupPattern(".*"))))
		assigned := func() (n int) {
			g, err := client.Admin().DescribeGroup(ctx, "archive")
			for i := 0; err == nil && len(g.Members) == len(members) && i < len(members); i++ {
				n += len(g.Members[i].Partitions)
			}
			return n
		}
		processtest.Eventually(t, func() bool { return assigned() == want })
	}
	leave := func() {
		for _, m := range members {
			must(0, m.Close(ctx))
		}
		members = nil
	}
	join()
	s.Stop()
	s.with(current).Start()
	join()
	leave()
	s.Stop()
	s.Start()
	join()
	leave()
}
