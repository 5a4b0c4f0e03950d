package upgrade

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// levelAfterUpgrade returns the feature level at which this build serves a release's data.
func (r release) levelAfterUpgrade() core.Level {
	if r.level < core.LevelFloor {
		return core.LevelNewest
	}
	return r.level
}

// wantCheck checks that pulsectl tells whether a rolling upgrade from a release is possible.
func (s *fixture) wantCheck(old, current release) {
	s.Helper()
	command := "upgrade check --with " + current.dir + "/pulsemq"
	if old.level < core.LevelFloor {
		s.Ctl.Expect(command, "3 (?s)rolling upgrade .* needs level .*full restart")
	} else {
		s.Ctl.Await(command, "0 (?s)^yes$.*can roll back", "3 ^no$")
	}
}

func TestDirectoryOfEachReleaseAfterACrash(t *testing.T) {
	t.Parallel()
	eachRelease(t, core.LevelFirst, func(t *testing.T, old, current release) {
		s := &fixture{t, processtest.NewNode(t, withoutLogins, twoShards)}
		s.with(old).Start()
		s.fill(old, "")
		s.wantCheck(old, current)
		s.Crash()

		s.with(current).Start()
		s.wantLevel(old.levelAfterUpgrade())
		s.wantContents(old)
		s.Stop()
		if old.level < core.LevelFloor && s.with(old).TryStart() == nil {
			t.Fatal("the earlier release starts on migrated data")
		}
		s.with(current).Start()
		s.wantOutput("consume events -g readers -n 1", "12\n")
		if strings.Contains(s.Logged(), "migrat") {
			t.Errorf("the broker has migrated again:\n%s", s.Logged())
		}
		s.Stop()
		s.wantPassword(old)
	})
}

func TestBackupOfEachRelease(t *testing.T) {
	t.Parallel()
	eachRelease(t, hasBackups, func(t *testing.T, old, current release) {
		s, backup := &fixture{t, processtest.NewNode(t, withoutLogins)}, t.TempDir()
		if old.level >= backsUpUsers {
			backup += " --users"
		}
		s.with(old).Start()
		s.fill(old, "")
		s.root(old).Run("backup " + backup)
		const gaps = `consume outcomes --format %o\n` // aborted transactions have left them
		var offsets string
		if old.level >= hasTransactions {
			offsets = s.ctl(old, gaps)
		}
		s.Crash()

		restored := &fixture{t, processtest.Start(t, withoutLogins)}
		restored.root(current).Run("restore " + backup + " --dry-run")
		restored.root(current).Run("restore " + backup)
		if offsets != "" {
			restored.wantOutput(gaps, offsets)
		}
		restored.wantMessages(old)
		if old.level >= backsUpJobStates {
			restored.wantJobs()
		} else { // every job from the oldest unfinished one on runs again
			restored.wantOutput("consume jobs -g workers --queue -n 4", "retrying\nacked\nrejected\nready\n")
		}
		if old.level >= backsUpUsers {
			restored.wantUsers()
			restored.Stop()
			restored.wantPassword(old)
		}
	})
}

// history is the number of records in the topic "history", which is enough for several objects.
const history = 6 << 20 / processtest.RecordBytes

// An earlier release fills a data directory and a bucket. This build must find everything in the directory, and
// in a broker that it restores from the bucket alone.
func TestBucketOfEachRelease(t *testing.T) {
	t.Parallel()
	eachRelease(t, hasBuckets, func(t *testing.T, old, current release) {
		bucket, untouched := t.TempDir(), t.TempDir()
		s := &fixture{t, processtest.NewNode(t, withoutLogins, "remote.url="+bucket, "storage.retention-interval=100ms")}
		s.with(old).Start()
		id := s.fillBucket(old)
		s.Crash()
		processtest.Must(t, os.CopyFS(untouched, os.DirFS(bucket)))

		s.with(current).Start()
		s.wantBucketsContents(old)
		s.Stop()
		if old.level == core.LevelFloor { // a rollback reads what this build has uploaded
			s.with(old).Start()
			s.wantHistory(history + 100)
			s.ctl(old, "remote verify history")
			s.Stop()
		}

		restored := &fixture{t, processtest.NewNode(t, withoutLogins, "remote.url="+untouched)}
		processtest.CLI{T: t, Program: restored.Program, Flags: slices.Concat([]string{"remote", "restore"}, restored.Arguments)}.
			Run(id + " --execute --data-dir " + restored.Data)
		restored.Start()
		restored.wantBucketsContents(old)
		restored.Stop()
		restored.wantPassword(old)
	})
}

// fillBucket fills tiered topics, and returns the cluster's ID.
func (s *fixture) fillBucket(r release) string {
	const tiered = " --config remote.storage.enable=true --config local.retention.bytes=0"
	s.fill(r, tiered)
	s.ctl(r, "topic create history --partitions 1"+tiered)
	client, ctx := s.Connect(), processtest.Context(s.T)
	must(0, processtest.ProduceNumbered(ctx, client, "history", 0, history))
	s.ctl(r, "remote flush --wait")
	for _, topic := range []string{"history", "outcomes"} {
		processtest.Eventually(s.T, func() error {
			p := must(client.Admin().DescribeRemote(ctx, topic))[0].Partitions[0]
			return cmp.Or(p.Err, process.Want(p.LocalStartOffset > 0, "nothing of %s is offloaded: %+v", topic, p))
		})
	}
	s.ctl(r, "remote flush --wait")
	return client.ClusterID()
}

func (s *fixture) wantHistory(next int64) {
	s.Helper()
	_, err := processtest.ReadNumbered(processtest.Context(s.T), s.Connect(), "history", 0, next)
	processtest.Must(s.T, err)
}

// wantBucketsContents checks everything that fillBucket wrote, and uploads more.
func (s *fixture) wantBucketsContents(r release) {
	s.wantLevel(r.levelAfterUpgrade())
	s.wantHistory(history)
	s.AwaitMetric(1<<20, "pulsemq_remote_transferred_bytes_total", `operation="get"`)
	s.wantContents(r)
	must(0, processtest.ProduceNumbered(processtest.Context(s.T), s.Connect(), "history", history, history+100))
	s.wantHistory(history + 100)
	s.Ctl.Run("remote flush --wait")
	s.Ctl.Run("remote verify history")
}
