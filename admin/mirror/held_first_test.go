package mirror

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func (s *fixture) wantHeld(topic string, want ...string) {
	s.t.Helper()
	if got := slices.Sorted(slices.Values(core.ParseHeldGroups(s.setting(topic, keyHeld)))); !slices.Equal(got, want) {
		s.t.Errorf("topic %s holds the groups %q, want %q", topic, got, want)
	}
}

// checkTopics starts a mirror that has checked its topics, but copies nothing.
func checkTopics(source, destination *fixture) *testMirror {
	m := newMirror(source, destination, Options{})
	m.mode = modeRun
	must(source.t, m.updateTopics(source.ctx, true))
	return m
}

func TestANewTopicHoldsTheGroupsThatCannotBeRead(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	m := newMirror(source, destination, Options{Groups: Select(nil, []string{"excluded"})})
	m.mode = modeRun
	m.survey = func() *survey {
		return &survey{partial: true, here: map[string]pulsemq.GroupListing{"unlisted": {}, "excluded": {}, "unrelated": {}},
			source: map[string]*sourceGroup{"unrelated": {name: "unrelated", queue: true},
				"offline": {name: "offline", queue: true, err: kerr.CoordinatorNotAvailable},
				"denied":  {name: "denied", err: kerr.GroupAuthorizationFailed}}}
	}
	topics, err := m.connect(source.ctx)
	must(t, err)
	must(t, m.checkTopic(source.ctx, topics[0]))
	m.awaitState("jobs", StateMirroring, "")
	destination.wantHeld("jobs", "denied", "offline", "unlisted")
}

func TestAnExistingMirrorHoldsItsGroupsBeforeItIsCopied(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a")
	source.finish("workers", 1)
	source.commit("moved", "jobs", 1)
	destination.create("jobs", 1, keyMirror+"=true")
	checkTopics(source, destination)
	destination.wantHeld("jobs", "workers")
}

func TestAChainHoldsTheGroupsThatItsSourceHolds(t *testing.T) {
	middle, last := startFixture(t), startFixture(t)
	id := middle.create("t", 1)
	middle.produce("t", 0, "a")
	middle.commit("readers", "t", 1)
	m := checkTopics(middle, last)
	wantHeld := func(want ...string) {
		t.Helper()
		groups, err := m.readGroups(middle.ctx, false)
		must(t, err)
		m.copied = map[string]map[partitionKey]commit{"readers": groups[0].commits}
		must(t, m.holdGroups(middle.ctx, &checkpoint{groups: groups}))
		last.wantHeld("t", want...)
	}
	middle.alter("t", pulsemq.TopicChange{Set: map[string]string{keyMirror: "true", keyHeld: "readers,uncommitted"}})
	wantHeld("readers", "uncommitted")
	middle.alter("t", pulsemq.TopicChange{Unset: []string{keyHeld}})
	must(t, m.updateTopics(middle.ctx, true))
	wantHeld()

	// A demoted topic holds groups that have stopped.
	middle.alter("t", pulsemq.TopicChange{Set: map[string]string{keySource: id.String(), keyHeld: "readers"}})
	must(t, m.updateTopics(middle.ctx, true))
	wantHeld()
}
