package mirror

import (
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// failOverWithUncopiedSchedules returns a demoted site whose delayed message and cron schedule were never copied,
// and the active site, which has no schedule topic.
func failOverWithUncopiedSchedules(t *testing.T) (home, away *fixture) {
	home, away = startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.produce("jobs", 0, "copied")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	home.send(delayed("uncopied", time.Hour))
	home.setCron("uncopied")
	away.force()
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	return home, away
}

// wantKept runs a mirror until it has stored a problem, and checks that the fixture still has its scheduled messages.
func (s *fixture) wantKept(source *fixture, want []string) {
	s.t.Helper()
	m := runMirror(source, s, Options{})
	processtest.Eventually(s.t, func() bool {
		return strings.Contains(s.setting("jobs", keyProblem), "--discard-scheduled") || !slices.Equal(s.pending(), want)
	})
	m.awaitRounds(3)
	m.stop()
	if got := s.pending(); len(want) == 0 || !slices.Equal(got, want) {
		s.t.Fatalf("the site has the scheduled messages %v, want %v", got, want)
	}
}

func TestAFailbackDeletesOnlyScheduledMessagesThatWereCopied(t *testing.T) {
	cases := map[string]func(home *fixture){
		"all were copied":      nil,
		"a message was missed": func(home *fixture) { home.send(delayed("late", time.Hour)) },
		"a cron was missed":    func(home *fixture) { home.setCron("late") },
	}
	for name, addUncopied := range cases {
		t.Run(name, func(t *testing.T) {
			home, away := startFixture(t), startFixture(t)
			home.create("jobs", 1)
			home.produce("jobs", 0, "copied")
			home.send(delayed("canceled", time.Hour))
			home.setCron("deleted")
			m := runMirror(home, away, Options{})
			m.awaitCheckpoint()
			m.stop()
			if addUncopied != nil {
				addUncopied(home)
			}
			away.force()
			must(t, away.admin.CancelByKey(away.ctx, "jobs", []byte("canceled")))
			away.deleteCron("deleted")
			away.send(delayed("new 1", time.Hour), delayed("new 2", time.Hour), delayed("new 3", time.Hour))
			_, err := home.tryDemote(Options{}, DemoteOptions{})
			must(t, err)
			if addUncopied != nil {
				home.wantKept(away, home.pending())
				return
			}
			runMirror(away, home, Options{}).awaitCheckpoint()
			if got, want := home.pending(), away.pending(); !slices.Equal(got, want) {
				t.Errorf("got the scheduled messages %v, want %v", got, want)
			}
		})
	}
}

func TestKeptScheduledMessagesRunAfterAFailback(t *testing.T) {
	home, away := failOverWithUncopiedSchedules(t)
	own := home.pending()
	home.wantKept(away, own)
	away.switchTo(home)
	if got := home.pending(); !slices.Equal(got, own) {
		t.Errorf("got the scheduled messages %v, want %v", got, own)
	}
}

func TestARestartedMirrorRemovesACopiedCronScheduleThatTheSourceHasDeleted(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.setCron("deleted")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	home.deleteCron("deleted")
	runMirror(home, away, Options{}).awaitCheckpoint()
	if got := away.pending(); len(got) > 0 {
		t.Errorf("got the schedules %v, want none", got)
	}
}

func TestAFailbackKeepsUncopiedScheduledMessagesUntilTheyAreDiscarded(t *testing.T) {
	for _, first := range []string{"never", "before the mirror", "after the mirror"} {
		t.Run("the source schedules "+first, func(t *testing.T) {
			home, away := failOverWithUncopiedSchedules(t)
			own := home.pending()
			var want []string
			scheduleIf := func(when string) {
				if first == when {
					away.send(delayed("new", time.Hour))
					away.setCron("new")
					want = away.pending()
				}
			}
			expect := func(when string) {
				t.Helper()
				if got := home.pending(); !slices.Equal(got, want) {
					t.Fatalf("%s, home has the scheduled messages %v, want %v", when, got, want)
				}
			}
			scheduleIf("before the mirror")
			home.wantKept(away, own)
			m := runMirror(away, home, Options{DiscardScheduled: true})
			m.awaitCheckpoint()
			expect("as the standby")
			scheduleIf("after the mirror")
			m.awaitCheckpoint()
			away.switchTo(home)
			expect("after the failback")
			home.send(delayed("due", time.Second))
			home.wantRun("copied/1", "due/1")
		})
	}
}

func TestCheckFindsScheduledMessagesThatTheSourceNeverHad(t *testing.T) {
	home, away := failOverWithUncopiedSchedules(t)
	m := newMirror(away, home, Options{})
	m.mode = modeRun
	must(t, m.findTopics(home.ctx)) // it continues the topic, but copies nothing
	found, err := newMirror(away, home, Options{}).Check(home.ctx)
	must(t, err)
	found = slices.DeleteFunc(found, func(d Difference) bool { return d.Kind != "topic" })
	wantDifferences(t, found, "[jobs] Only the destination has delayed messages", "[jobs: uncopied] Only the destination has the cron")
}

func TestAMigrationKeepsTheCronSchedulesOfAnUnusedTopic(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	destination.create("jobs", 1)
	destination.setCron("own")
	runMirror(source, destination, Options{}).awaitCheckpoint()
	found, err := newMirror(source, destination, Options{}).Check(source.ctx)
	must(t, err)
	wantDifferences(t, slices.DeleteFunc(found, func(d Difference) bool { return d.Kind != "topic" }),
		"warning topic [jobs: own] Only the destination has the cron")
	source.switchTo(destination)
	if got := destination.pending(); len(got) != 1 {
		t.Errorf("got the schedules %v, want the destination's own", got)
	}
}

func TestAFailbackKeepsACronScheduleWithoutDelayedMessages(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.produce("jobs", 0, "copied")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	home.setCron("uncopied")
	away.force()
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	idle := newMirror(away, home, Options{})
	idle.mode = modeRun
	must(t, idle.findTopics(home.ctx)) // it continues the topic, but copies nothing
	found, err := newMirror(away, home, Options{}).Check(home.ctx)
	must(t, err)
	wantDifferences(t, slices.DeleteFunc(found, func(d Difference) bool { return d.Kind != "topic" }),
		"critical topic [jobs: uncopied] Only the destination has the cron")
	own := home.pending()
	home.wantKept(away, own)
	away.send(delayed("canceled", time.Hour)) // the source gets a schedule topic
	must(t, away.admin.CancelByKey(away.ctx, "jobs", []byte("canceled")))
	home.alter("jobs", pulsemq.TopicChange{Unset: []string{keyProblem}})
	home.wantKept(away, own)
	runMirror(away, home, Options{DiscardScheduled: true}).awaitCheckpoint()
	if got := home.pending(); len(got) > 0 {
		t.Errorf("got the schedules %v, want none", got)
	}
}

func TestOnlyProofThatTheSourceHasNoScheduleTopicCounts(t *testing.T) {
	source := startSecured(t)
	id := source.create("jobs", 1)
	source.addUser("nobody")
	expect := func(when, user string, id pulsemq.TopicID, want bool) {
		t.Helper()
		m := usersMirror(source, source, user, Options{})
		if got, err := m.lacksScheduleTopic(source.ctx, &topic{name: "jobs", sourceID: id}); got != want {
			t.Errorf("%s: got %v (%v), want %v", when, got, err, want)
		}
	}
	expect("without a schedule topic", "ops", id, true)
	expect("without the permission", "nobody", id, false)
	expect("with a failed login", "unknown", id, false)
	expect("for a recreated topic", "ops", pulsemq.TopicID{1}, false)
	source.setCron("first")
	expect("with a schedule topic", "ops", id, false)
	_, err := source.admin.DeleteTopic(source.ctx, "jobs")
	must(t, err)
	expect("for a deleted topic", "ops", id, false)
}
