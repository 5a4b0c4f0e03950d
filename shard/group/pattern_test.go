package group

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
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

func TestAConsumerGroupFromRelease03KeepsItsDeadLetterTopics(t *testing.T) {
	for name, c := range map[string]struct {
		kind                Kind
		wasReading, isNewer bool
		want                int
	}{
		"a consumer group from 0.3": {Stream, true, false, 2},
		"one that 0.4 has resolved": {Stream, false, false, 1},
		"one that had the setting":  {Stream, true, true, 1},
		"a queue group from 0.3":    {Queue, true, false, 1},
	} {
		topics := &catalog{order: []string{"paid", "paid.dead"}}
		topics.set("paid", 1, 1)
		topics.set("paid.dead", 2, 1)
		topics.topics["paid"].Config.Queue.DeadLetterTopic = "paid.dead"
		g := New("g", c.kind, 0, 1)
		options := &port.Options{StartLevel: core.LevelJobs - 1}
		if c.isNewer {
			options.StartLevel = core.LevelJobs
		}
		join := func() int {
			if _, err := g.Join(&JoinParams{ID: "m", SessionTimeout: int64(time.Minute),
				RebalanceTimeout: int64(time.Minute), Pattern: ".*"}, topics, 1); err != nil {
				t.Fatal(err)
			}
			return len(g.Topics)
		}
		restart := func() {
			var err error
			if g, err = parseRecord("g", g.AppendRecord(nil), 1); err != nil {
				t.Fatal(err)
			}
			g.configurePatterns(options, false)
		}
		if g.configurePatterns(&port.Options{PatternsMatchDead: c.wasReading}, false); (join() == 2) != c.wasReading {
			t.Fatalf("%s: with the setting at %t, it has %d topics", name, c.wasReading, len(g.Topics))
		}
		if restart(); join() != c.want {
			t.Errorf("%s: it has %d topics after the upgrade, want %d", name, len(g.Topics), c.want)
		}
		if g.configurePatterns(options, false); g.AppendRecord(nil)[1]&flagDeadLetters != 0 {
			t.Errorf("%s: the flag is stored before the upgrade is finalized", name)
		}
		g.configurePatterns(options, true)
		g.Fence(1)
		if restart(); join() != c.want {
			t.Errorf("%s: it has %d topics after it was empty, want %d", name, len(g.Topics), c.want)
		}
	}
}
