package backup

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Each backup sees the deletion one request later than the previous one.
func TestBackupSurvivesADeletionAtAnyStep(t *testing.T) {
	for _, change := range []string{"delete", "recreate", "group"} {
		t.Run(change, func(t *testing.T) {
			s, d := startBroker(t), startBroker(t)
			s.create("users")
			s.produce("users", "a=1")
			for step, changed := 0, true; changed; step++ {
				s.create("temp")
				s.produce("temp", "old=1")
				s.schedule("temp", nil)
				s.addQueueGroup("temp", "workers")
				must(t, s.AlterQueue(s.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"max.rate": "9"}}))
				dir, writes := t.TempDir(), 0
				j := s.job(dir)
				j.Timeout = time.Hour // a deletion must not cost a timeout
				_, err := s.backUpWhile(j, func() {
					if writes++; writes != step+1 {
						return
					}
					if change == "group" {
						must(t, s.DeleteGroup(s.ctx, "workers"))
						must(t, s.AlterQueue(s.ctx, "workers", pulsemq.QueueChange{Unset: []string{"max.rate"}}))
					} else if must(t, s.delete("temp")); change == "recreate" {
						s.create("temp")
						s.produce("temp", "new=1", "new=2")
					}
				})
				if err != nil {
					t.Fatalf("step %d: the backup failed: %v", step, err)
				}
				done, err := d.job(dir).Restore(d.ctx)
				if err != nil {
					t.Fatalf("step %d: the restore failed: %v", step, err)
				}
				d.wantMessages("users", "a=1")
				for _, topic := range done {
					if got := d.messages(topic.Topic); topic.Topic == "temp" && got != "old=1" &&
						(got != "new=1 new=2" || topic.Groups > 0 || topic.Scheduled > 0) {
						t.Fatalf("step %d: got %q and %+v, want exactly one of the two topics", step, got, topic)
					}
					must(t, d.delete(topic.Topic))
				}
				must(t, d.AlterQueue(d.ctx, "workers", pulsemq.QueueChange{Unset: []string{"max.rate"}}))
				if changed = writes > step; change != "delete" {
					must(t, s.delete("temp"))
				}
			}
		})
	}
}

// afterFirstMessage returns a function for backUpWhile that makes a change once the job has copied a message.
func afterFirstMessage(t *testing.T, j *Job, change func()) func() {
	changed := false
	t.Cleanup(func() {
		if !changed {
			t.Error("want a change during the backup")
		}
	})
	return func() {
		if !changed && j.Copied.Load() > 0 {
			changed = true
			change()
		}
	}
}

func TestBackupReportsANamedTopicThatIsDeleted(t *testing.T) {
	s := startBroker(t)
	s.create("failed")
	s.create("events", "dead.letter.topic=failed")
	s.create("users")
	for _, topic := range []string{"events", "failed", "users"} {
		s.produce(topic, "a=1")
	}
	j := s.job(t.TempDir(), "events", "failed", "users")
	_, err := s.backUpWhile(j, afterFirstMessage(t, j, func() {
		s.alter("events", "dead.letter.topic=")
		must(t, s.delete("failed"))
	}))
	if !errors.Is(err, pulsemq.ErrUnknownTopic) {
		t.Errorf("got %v, want an error for the deleted topic", err)
	}
	d := startBroker(t)
	_, err = d.job(j.Dir, "events", "users").Restore(d.ctx)
	must(t, err)
	d.wantMessages("users", "a=1")
}

func TestBackupKeepsBothCopiesOfARecreatedTopic(t *testing.T) {
	s, dir := startBroker(t), t.TempDir()
	s.create("orders")
	s.produce("orders", "old=1", "old=2")
	s.schedule("orders", nil)
	s.backUp(dir)
	must(t, s.delete("orders"))
	s.create("orders")
	s.produce("orders", "new=1")
	j := s.job(dir)
	j.ReplaceRecreated = true
	done, err := j.Backup(s.ctx)
	must(t, err)
	earlier, _ := filepath.Glob(filepath.Join(dir, "replaced", "*"))
	if len(earlier) != 1 || !strings.Contains(done[0].Warning, earlier[0]) {
		t.Fatalf("got %v and %+v, want a warning that names the earlier copy", earlier, done)
	}
	s.backUp(dir)
	restored(t, dir).wantMessages("orders", "new=1")
	restored(t, earlier[0]).wantMessages("orders", "old=1 old=2")
}

func TestBackupHasJobsThatAreArchivedWhileItRuns(t *testing.T) {
	s := startBroker(t, "storage.retention-interval=100ms")
	s.create("events")
	s.create("jobs")
	s.produce("jobs", "=archived")
	s.reject(1)
	s.archive(1)
	s.produce("jobs", "=copied")
	j := s.job(t.TempDir())
	s.backUp(j.Dir)
	s.produce("jobs", "=dead", "=waiting")
	s.reject(2)
	s.produce("events", "a=1")
	done, err := s.backUpWhile(j, afterFirstMessage(t, j, func() {
		s.reject(1)
		s.archive(4)
	}))
	if must(t, err); done[1].Missed != 0 {
		t.Errorf("got %+v, want no missed offsets", done[1])
	}
	d := restored(t, j.Dir)
	d.requeue(math.MaxInt64, 4)
	d.wantMessages("jobs", "=copied =archived =dead =waiting")
}

func TestBackupHasJobsThatAreArchivedAndRequeuedWhileItRuns(t *testing.T) {
	t.Parallel()
	s := startBroker(t, "storage.retention-interval=100ms", "broker.shards=2")
	s.create("events")
	s.produce("events", "a=1")
	s.create("jobs")
	s.produce("jobs", "=twice", "=requeued", "=archived")
	s.reject(3)
	j := s.job(t.TempDir())
	_, err := s.backUpWhile(j, afterFirstMessage(t, j, func() {
		s.archive(3)
		s.requeue(1, 1)
		s.reject(1)
		s.archive(4)
		s.requeue(2, 1)
	}))
	must(t, err)
	d := restored(t, j.Dir)
	d.wantMessages("jobs", "=requeued")
	if q, err := d.DescribeQueue(d.ctx, "workers"); err != nil || q[0].Ready != 1 {
		t.Errorf("got %+v (%v), want the requeued job to be ready", q, err)
	}
	d.requeue(math.MaxInt64, 2)
	d.wantMessages("jobs", "=requeued =archived =twice")
}

func TestRestoreKeepsTheArchivedJobsOfATopicThatDeletesUnfinishedJobs(t *testing.T) {
	t.Parallel()
	s, dir := startBroker(t), t.TempDir()
	s.create("plain", "retention.unfinished=delete")
	s.create("jobs", "retention.bytes=1MiB")
	s.produce("jobs", "="+strings.Repeat("x", 600_000)) // over half of the limit, so it is archived but not deleted
	s.reject(1)
	processtest.Eventually(t, func() bool {
		state, err := jobstate.Native(s.Admin, "jobs", 0, processtest.Patience).Export(s.ctx, "workers")
		must(t, err)
		return state.Archived == 1
	})
	s.alter("jobs", "retention.unfinished=delete")
	s.backUp(dir)
	done, err := s.job(dir, "jobs").Verify(s.ctx)
	if must(t, err); !strings.Contains(done[0].Warning, "retention.unfinished=keep") {
		t.Errorf("got %+v, want a warning about the changed setting", done)
	}
	d := restored(t, dir)
	for topic, want := range map[string]string{"jobs": "keep", "plain": "delete"} {
		described, err := d.DescribeTopic(d.ctx, topic)
		must(t, err)
		for _, c := range described.Config {
			if c.Key == "retention.unfinished" && c.Value != want {
				t.Errorf("topic %s has %s=%s, want %s", topic, c.Key, c.Value, want)
			}
		}
	}
	d.requeue(math.MaxInt64, 1)
}

func TestRestoreBringsBackNoDeletedKey(t *testing.T) {
	s, dir := startBroker(t, "storage.compaction-interval=1s", "storage.retention-interval=100ms"), t.TempDir()
	compact := func(want string) {
		s.alter("users", "max.compaction.lag.ms=1s", "delete.retention.ms=1s")
		processtest.Eventually(t, func() bool { return s.messages("users") == want })
		s.alter("users", "max.compaction.lag.ms=1d", "delete.retention.ms=1d")
	}
	s.create("users", "cleanup.policy=compact")
	s.produce("users", "a=1", "b=1", "c=1", "d=1")
	s.backUp(dir)
	s.produce("users", "a=", "b=", "e=1")
	compact("c=1 d=1 e=1")
	s.backUp(dir)
	s.produce("users", "a=2", "c=", "f=1")
	compact("d=1 e=1 a=2 f=1")
	must(t, s.SeekGroup(s.ctx, "before", "users", map[uint32]int64{0: 8}, false))
	must(t, s.SeekGroup(s.ctx, "after", "users", map[uint32]int64{0: 9}, false))
	s.backUp(dir)
	d := restored(t, dir)
	d.wantMessages("users", "d=1 e=1 a=2 f=1")
	for group, want := range map[string]int64{"before": 8, "after": 9} {
		if offsets, err := d.GroupOffsets(d.ctx, group); err != nil || offsets[0].Committed != want {
			t.Errorf("group %s has %+v (%v), want offset %d", group, offsets, err, want)
		}
	}
}

// The job's key has left the source, so a restore has the job only in the archive.
func TestBackupArchivesADeadJobWhoseKeyExpiresWhileItRuns(t *testing.T) {
	t.Parallel()
	s := startBroker(t, "storage.retention-interval=100ms")
	s.create("events")
	s.create("jobs", "cleanup.policy=compact,delete")
	s.produce("jobs", "a=1", "a=2")
	s.reject(2)
	j := s.job(t.TempDir())
	s.backUp(j.Dir)
	s.produce("jobs", "b=1", "c=1")
	s.reject(2)
	s.produce("events", "a=1")
	_, err := s.backUpWhile(j, afterFirstMessage(t, j, func() { s.archive(4) }))
	must(t, err)
	d := restored(t, j.Dir)
	state, err := jobstate.Native(d.Admin, "jobs", 0, processtest.Patience).Export(d.ctx, "workers")
	if must(t, err); state.Archived != 4 || state.Start() != state.Committed() {
		t.Errorf("got %+v, want 4 dead jobs in the archive and none in the log", state)
	}
	s.requeue(4, 4)
	d.requeue(4, 4)
	d.wantMessages("jobs", "b=1 c=1 a=1 a=2") // in the order in which the backup found the jobs
}

func TestRestoreCanRequeueAJobThatWasArchivedBetweenBackups(t *testing.T) {
	t.Parallel()
	s, dir := startBroker(t, "storage.retention-interval=100ms"), t.TempDir()
	s.create("jobs", "cleanup.policy=compact,delete")
	s.produce("jobs", "older=1", "deleted=1")
	s.addQueueGroup("jobs", "workers")
	must(t, s.SeekGroup(s.ctx, "workers", "jobs", map[uint32]int64{0: 2}, false))
	s.produce("jobs", "same=1", "newer=1")
	s.backUp(dir)
	s.produce("jobs", "older=2")
	s.reject(3)
	s.archive(5)
	s.backUp(dir)
	d := restored(t, dir)
	d.requeue(5, 3)
	d.wantMessages("jobs", "same=1 newer=1 older=2")

	// A later value is restored as the only waiting job, and a requeue doesn't replace it.
	s.produce("jobs", "newer=2")
	s.backUp(dir)
	d = restored(t, dir)
	state, err := jobstate.Native(d.Admin, "jobs", 0, processtest.Patience).Export(d.ctx, "workers")
	if must(t, err); state.Start() != 5 {
		t.Errorf("got %+v, want the group to start at that value", state)
	}
	for _, b := range []*broker{s, d} {
		if n, err := b.RequeueDead(b.ctx, "workers", "jobs", 0, 0, 5); n != 2 || !errors.Is(err, pulsemq.ErrInvalidRequest) {
			t.Errorf("requeued %d jobs (%v), want 2 and an error for the third", n, err)
		}
	}
	d.wantMessages("jobs", "newer=2 same=1 older=2")
}

func TestBackupHasAKeyThatIsUpdatedAndCompactedWhileItRuns(t *testing.T) {
	s := startBroker(t, "storage.compaction-interval=1s", "storage.retention-interval=100ms")
	s.create("events")
	s.produce("events", "a=1")
	s.create("users", "cleanup.policy=compact", "max.compaction.lag.ms=1s")
	s.produce("users", "a=1", "b=1")
	j := s.job(t.TempDir())
	_, err := s.backUpWhile(j, afterFirstMessage(t, j, func() {
		s.produce("users", "a=2")
		processtest.Eventually(t, func() bool { return s.messages("users") == "b=1 a=2" })
	}))
	must(t, err)
	restored(t, j.Dir).wantMessages("users", "b=1 a=2")
}

// A restore loads a topic with cleanup.policy=delete, so a retention limit would delete its keys.
func TestRestoreNeverAppliesRetentionToACompactedTopic(t *testing.T) {
	s, d, dir := startBroker(t), startBroker(t), t.TempDir()
	s.create("users", "retention.bytes=1MiB")
	s.produce("users", "a=1")
	s.schedule("users", []byte("later"))
	s.alter("users", "cleanup.policy=compact")
	s.backUp(dir)
	j, steps := d.job(dir), 0
	_, err := d.stepThrough(j, j.Restore, func() {
		topic, err := d.DescribeTopic(d.ctx, "users")
		if errors.Is(err, pulsemq.ErrUnknownTopic) {
			return
		}
		must(t, err)
		steps++
		settings := map[string]string{}
		for _, c := range topic.Config {
			settings[c.Key] = c.Value
		}
		for _, key := range []string{"retention.ms", "retention.bytes"} {
			if settings[cleanupKey] != "compact" && settings[key] != "unlimited" {
				t.Errorf("step %d: the topic has cleanup.policy=%s and %s=%s", steps, settings[cleanupKey], key, settings[key])
			}
		}
	})
	if must(t, err); steps == 0 {
		t.Fatal("the topic was never checked during the restore")
	}
	d.wantMessages("users", "a=1")
}

func TestRestorePassesIfItsDryRunDoes(t *testing.T) {
	for name, history := range map[string]func(s *broker, dir string){
		"chain of dead-letter topics": func(s *broker, _ string) {
			s.create("jobs.parked")
			s.create("jobs.dead", "dead.letter.topic=jobs.parked")
			s.alter("jobs", "dead.letter.topic=jobs.dead")
		},
		"long chain": func(s *broker, _ string) {
			for i, last := 0, "jobs"; i < 10; i++ {
				next := fmt.Sprint("dead", i)
				s.create(next)
				s.alter(last, "dead.letter.topic="+next)
				last = next
			}
		},
		"loop across runs": func(s *broker, dir string) {
			s.create("other", "dead.letter.topic=jobs")
			s.backUp(dir)
			s.alter("other", "dead.letter.topic=")
			s.alter("jobs", "dead.letter.topic=other")
			s.backUp(dir, "jobs")
			restored(s.t, dir)
		},
		"former dead-letter topic is compacted": func(s *broker, dir string) {
			s.create("old", "dead.letter.topic=jobs")
			s.backUp(dir)
			must(s.t, s.delete("old"))
			s.alter("jobs", "cleanup.policy=compact")
		},
		"reused group name": func(s *broker, dir string) {
			s.create("early")
			must(s.t, s.SeekGroup(s.ctx, "app", "early", map[uint32]int64{0: 0}, false))
			s.backUp(dir)
			must(s.t, errors.Join(s.delete("early"), s.DeleteGroup(s.ctx, "app")))
			s.addQueueGroup("jobs", "app")
		},
		"messages without keys from before compaction": func(s *broker, _ string) {
			s.create("table")
			s.produce("table", "=1")
			s.alter("table", "cleanup.policy=compact")
		},
		"compacted and tiered": func(s *broker, _ string) {
			s.alter("jobs", "cleanup.policy=compact", "remote.storage.enable=true")
		},
		"compacted and tiered, with a scheduled message": func(s *broker, _ string) {
			s.schedule("jobs", []byte("later"))
			s.alter("jobs", "cleanup.policy=compact", "remote.storage.enable=true")
		},
		"scheduled message from before a size limit": func(s *broker, _ string) {
			s.schedule("jobs", make([]byte, 500_000))
			s.alter("jobs", "max.message.bytes=10000")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, dir := startBroker(t), t.TempDir()
			s.create("jobs")
			s.produce("jobs", "a=1")
			history(s, dir)
			s.backUp(dir)
			d := restored(t, dir)
			d.wantMessages("jobs", "a=1")
			want, sourceErr := s.DescribeTopic(s.ctx, "jobs")
			got, err := d.DescribeTopic(d.ctx, "jobs")
			if must(t, errors.Join(sourceErr, err)); fmt.Sprint(got.Config) != fmt.Sprint(want.Config) {
				t.Errorf("got the settings %v, want %v", got.Config, want.Config)
			}
		})
	}
}

func TestDryRunNamesTheDeadLetterTopicThatARestoreNeeds(t *testing.T) {
	s, dir := startBroker(t), t.TempDir()
	s.create("failed")
	s.create("jobs", "dead.letter.topic=failed")
	s.backUp(dir, "jobs")
	done, err := s.job(dir).Verify(s.ctx)
	if must(t, err); !strings.Contains(done[0].Warning, "dead-letter topic failed") {
		t.Errorf("got %+v, want a warning", done)
	}
}

func TestRestoreReportsAGroupWhoseNextMessagesItLacks(t *testing.T) {
	source, dir := startBroker(t), t.TempDir()
	source.create("t")
	trim := func(offset int64) {
		_, err := source.DeleteRecords(source.ctx, "t", 0, offset)
		must(t, err)
	}
	source.produce("t", "a=0", "b=1", "c=2", "d=3")
	commit := func(group string, offset int64) {
		must(t, source.SeekGroup(source.ctx, group, "t", map[uint32]int64{0: offset}, false))
	}
	commit("before", 1)
	commit("current", 3)
	trim(3)
	source.backUp(dir)
	source.produce("t", "e=4", "f=5", "g=6")
	commit("between", 5)
	trim(6)
	source.backUp(dir)
	destination := startBroker(t)
	done, err := destination.job(dir).Restore(destination.ctx)
	must(t, err)
	const want = `group "before" skips 2 offsets in partition 0 that the backup doesn't have; ` +
		`group "between" skips 1 offset in partition 0 that the backup doesn't have`
	if done[0].Warning != want {
		t.Errorf("got the warning %q, want %q", done[0].Warning, want)
	}
	for group, want := range map[string]int64{"before": 3, "current": 3, "between": 5} {
		if offsets, err := destination.GroupOffsets(destination.ctx, group); err != nil || offsets[0].Committed != want {
			t.Errorf("group %s has %+v (%v), want offset %d", group, offsets, err, want)
		}
	}
}
