package group

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestAnOversizedPatternIsNeverCompiled(t *testing.T) {
	const pattern = `(?:xxxxxxxx){1000}`
	if _, err := compile(pattern); !errors.Is(err, core.ErrPatternTooLarge) {
		t.Errorf("got %v, want ErrPatternTooLarge", err)
	}
	stored := &Group{Members: []*Member{{ID: "a", subscription: &subscription{pattern: pattern}}}}
	g, err := parseRecord("g", stored.AppendRecord(nil), 1)
	if err != nil {
		t.Fatalf("a group that an earlier release stored does not open: %v", err)
	}
	if m := g.Members[0]; m.subscription.pattern != pattern || m.subscription.compiled != nil {
		t.Errorf("want the pattern kept but not compiled, got %+v", m)
	}
}

func TestAPatternSkipsTheDeadLetterTopicsOfItsMatches(t *testing.T) {
	topics := &catalog{order: []string{"events.failed", "events.paid", "events.paid.dead", "events.sent"}}
	for i, name := range topics.order {
		topics.set(name, byte(i+1), 1)
	}
	topics.topics["events.paid"].Config.Queue.DeadLetterTopic = "events.paid.dead"
	topics.topics["events.sent"].Config.Queue.DeadLetterTopic = "events.failed"
	for _, c := range []struct{ pattern, named, want string }{
		{`events\..*`, "", "events.paid events.sent"},
		{`events\..*`, "events.failed", "events.failed events.paid events.sent"},
		{`.*\.dead`, "", "events.paid.dead"},
		{`events\.(paid|failed)`, "", "events.failed events.paid"},
	} {
		g := New("g", Queue, 0, 1)
		_, err := g.Join(&JoinParams{ID: "m", SessionTimeout: int64(time.Minute),
			RebalanceTimeout: int64(time.Minute), Pattern: c.pattern, Names: strings.Fields(c.named)}, topics, 1)
		var got []string
		for _, topic := range g.Topics {
			got = append(got, topic.Name)
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestAPatternSkipsTheDeadLetterTopicsOfGroups(t *testing.T) {
	topics := &catalog{order: []string{"events.g.dead", "events.other.dead", "events.paid", "events.paid.dead", "unused.dead"}}
	for i, name := range topics.order {
		topics.set(name, byte(i+1), 1)
	}
	topics.topics["events.paid"].Config.Queue.DeadLetterTopic = "events.paid.dead"
	for _, name := range []string{"g", "other"} {
		q, _ := core.ParseQueueGroup(name, map[string]string{"dead.letter.topic": "events." + name + ".dead"})
		topics.queueGroups = append(topics.queueGroups, q)
	}
	for pattern, want := range map[string]string{`events\..*`: "events.paid", `.*\.dead`: "events.other.dead events.paid.dead unused.dead"} {
		g := New("g", Queue, 0, 1)
		_, err := g.Join(&JoinParams{ID: "m", SessionTimeout: int64(time.Minute),
			RebalanceTimeout: int64(time.Minute), Pattern: pattern}, topics, 1)
		var got []string
		for _, topic := range g.Topics {
			got = append(got, topic.Name)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q and %v, want %s", pattern, got, err, want)
		}
	}
}

// patternGroup is a group that subscribes to all topics: "paid", and its dead-letter topic.
type patternGroup struct {
	*Group
	t      *testing.T
	topics *catalog
}

func newPatternGroup(t *testing.T, kind Kind, level core.Level) *patternGroup {
	topics := &catalog{order: []string{"paid", "paid.dead"}, level: level}
	topics.set("paid", 1, 1)
	topics.set("paid.dead", 2, 1)
	topics.topics["paid"].Config.Queue.DeadLetterTopic = "paid.dead"
	return &patternGroup{New("g", kind, 0, 1), t, topics}
}

// join adds a member, and reports whether the group then reads the dead-letter topic.
func (g *patternGroup) join() bool {
	g.t.Helper()
	if _, err := g.Join(&JoinParams{ID: "m", SessionTimeout: int64(time.Minute),
		RebalanceTimeout: int64(time.Minute), Pattern: ".*"}, g.topics, 1); err != nil {
		g.t.Fatal(err)
	}
	return len(g.Topics) == 2
}

// restart loads the group from its record, on a broker without topics.patterns-match-dead-letters.
func (g *patternGroup) restart() {
	g.t.Helper()
	var err error
	if g.Group, err = parseRecord("g", g.AppendRecord(nil), 1); err != nil {
		g.t.Fatal(err)
	}
}

func TestAConsumerGroupFromRelease03KeepsItsDeadLetterTopics(t *testing.T) {
	const release03 = core.LevelJobs - 1
	for name, c := range map[string]struct {
		kind             Kind
		before, after    core.Level
		wasReading, want bool
	}{
		"a consumer group from 0.3":         {Stream, release03, core.LevelNewest, true, true},
		"a queue group from 0.3":            {Queue, release03, core.LevelNewest, true, false},
		"one that 0.4 has resolved":         {Stream, core.LevelJobs, core.LevelNewest, false, false},
		"one that had the setting in 0.9":   {Stream, core.LevelIntegrity, core.LevelIntegrity, true, false},
		"one that had the setting recently": {Stream, core.LevelNewest, core.LevelNewest, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			g := newPatternGroup(t, c.kind, c.before)
			if g.deadLetters.configured = c.wasReading; g.join() != c.wasReading {
				t.Fatalf("with the setting at %t, it has %d topics", c.wasReading, len(g.Topics))
			}
			// The coordinator stores the group for another reason, and restarts before any member has called it.
			g.topics.level = c.after
			g.restart()
			g.usedTopics = mail.OnlyTopic("paid")
			if g.restart(); g.join() != c.want {
				t.Errorf("it has %d topics after the upgrade", len(g.Topics))
			}
			g.Fence(1)
			if g.restart(); g.join() != c.want {
				t.Errorf("it has %d topics after it was empty", len(g.Topics))
			}
		})
	}
}

func TestResolvedPatternsAreRecordedOnceTheUpgradeIsFinalized(t *testing.T) {
	g := newPatternGroup(t, Stream, core.LevelIntegrity)
	if g.join(); g.AppendRecord(nil)[1]&flagPatternsResolved != 0 {
		t.Error("the record has a flag that release 0.9 can't read")
	}
	g.Dirty, g.topics.level = false, core.LevelSafeDefaults
	g.topics.epoch++
	if g.Refresh(g.topics, int64(time.Minute)); !g.Dirty || g.AppendRecord(nil)[1]&flagPatternsResolved == 0 {
		t.Error("the flag is not stored after finalizing")
	}
}
