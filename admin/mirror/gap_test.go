package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// In each topic, the site that has failed lacks the offsets 0 and 1.
func TestAFailbackNeedsTheOldestMessagesThatTheSourceKeeps(t *testing.T) {
	// expiringIn gives the first messages of a topic with 32 hours of retention the age of a copied backlog.
	expiringIn := func(d time.Duration) map[string]string {
		now := time.Now()
		return map[string]string{keyAges: fmt.Sprintf("%d %d:2", now.UnixMilli(), now.Add(d-32*time.Hour).UnixMilli())}
	}
	const kept, unread = "its retention keeps them", `group "readers" has not read them`
	history := map[string]string{keyKeepHistory: "true"}
	cases := map[string]struct {
		here, source map[string]string
		committed    int64 // 0 for none
		want         string
	}{
		"kept":           {want: kept},
		"unlimited":      {source: map[string]string{"retention.ms": "unlimited"}, want: kept},
		"below-size":     {source: map[string]string{"retention.bytes": "1GiB"}, want: kept},
		"at-size":        {source: map[string]string{"retention.bytes": "1MiB"}},
		"half-expired":   {source: expiringIn(16 * time.Hour), want: kept},
		"expiring":       {source: expiringIn(time.Hour)},
		"expiring-read":  {source: expiringIn(time.Hour), committed: 2},
		"expiring-lag":   {source: expiringIn(time.Hour), committed: 1, want: unread},
		"history":        {source: history},
		"history-unread": {source: history, committed: 1},
		"own-shorter":    {here: map[string]string{keyOwnSettings: "retention.ms", "retention.ms": "1h"}, committed: 1},
		"own-longer":     {here: map[string]string{keyOwnSettings: "retention.ms", "retention.ms": "40h"}, want: kept},
	}
	home, away := startFixture(t), startFixture(t)
	for topic := range cases {
		home.create(topic, 1, "retention.ms=32h")
		home.produce(topic, 0, "a", "b", "c")
	}
	for range 3 {
		home.produce("at-size", 0, strings.Repeat("x", 200<<10))
	}
	copyOnce(home, away, Options{})
	away.force()
	for topic, c := range cases {
		home.trim(topic, 2)
		if c.here != nil {
			home.alter(topic, pulsemq.TopicChange{Set: c.here})
		}
		if c.source != nil {
			away.alter(topic, pulsemq.TopicChange{Set: c.source})
		}
		if c.committed > 0 {
			away.commit("readers", topic, c.committed)
		}
	}
	home.demote()
	m := runMirror(away, home, Options{})
	m.awaitCheckpoint()
	for topic, c := range cases {
		expectStatus(away, home, topic, StateMirroring, c.want)
	}
	if t.Failed() {
		return
	}
	home.awaitSetting("kept", keyProblem, "partition 0 lacks offsets 0 to 1")
	c := newCheck(newMirror(away, home, only("kept")).Mirror)
	sources, err := c.connect(home.ctx)
	must(t, err)
	c.tryTopic(home.ctx, sources[0], nil)
	wantDifferences(t, c.differences(), kept)

	away.demote()
	for topic, c := range cases {
		if c.want != "" {
			expectBlocked(away, home, topic, c.want)
		} else if _, err := newMirror(away, home, only(topic)).Promote(home.ctx, promptly(nil)); err != nil {
			t.Errorf("topic %s: %v", topic, err)
		}
	}

	// Each remedy works, even after the demotion.
	_, err = home.tryDemote(only("kept"), DemoteOptions{Discard: true})
	must(t, err)
	awaitCopy(away, home, "kept", 3)
	away.trim("unlimited", 2)
	_, err = newMirror(away, home, only("kept", "unlimited")).Promote(home.ctx, promptly(nil))
	must(t, err)
}

func TestCheckWarnsOfAGapBeforeTheSourceIsDemoted(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	copyOnce(home, away, Options{})
	away.trim("t", 2)
	c := newCheck(newMirror(home, away, Options{}).Mirror)
	sources, err := c.connect(home.ctx)
	must(t, err)
	c.compareTopic(home.ctx, sources[0])
	if found := c.differences(); len(found) != 1 || found[0].Severity != Warning {
		t.Errorf("got %+v, want one warning", found)
	}
	wantDifferences(t, c.differences(), "partition 0 lacks offsets 0 to 1")
}

func TestASourceThatKeepsItsHistoryBlocksAFailbackOnlyForAGroupWithConsumers(t *testing.T) {
	const unread = `group "readers" has not read them`
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	home.commit("readers", "t", 1)
	copyOnce(home, away, Options{KeepHistory: true})
	away.force()
	home.trim("t", 2)
	home.demote()
	copyOnce(away, home, Options{})

	expectStatus(away, home, "t", StateMirroring, "")
	c := newCheck(newMirror(away, home, Options{}).Mirror)
	sources, err := c.connect(home.ctx)
	must(t, err)
	c.compareTopic(home.ctx, sources[0])
	wantDifferences(t, c.differences(), unread)

	away.join("readers", "t")
	away.awaitMember("readers")
	expectStatus(away, home, "t", StateMirroring, unread)
}
