package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAMirrorThatMissedThePromotionStoresNothingInTheTopic(t *testing.T) {
	for _, demotedAgain := range []bool{false, true} {
		source, destination := startMirrored(t)
		m := checkTopics(source, destination)
		p := m.topics["t"].partitions[0]
		destination.force()
		destination.produce("t", 0, "only copy")
		if demotedAgain {
			_, err := destination.tryDemote(Options{}, DemoteOptions{})
			must(t, err)
		}
		m.release(source.ctx, p, truncated("t", 2, 3))
		m.storeFindings(source.ctx, true)
		if got := destination.setting("t", keyDivergence) + destination.setting("t", keyProblem); got != "" {
			t.Errorf("the mirror has stored %q in a topic that it no longer copies", got)
		}
	}
}

func TestADivergenceInAPromotedTopicIsIgnoredAndDoesNotSurviveAFailback(t *testing.T) {
	home, away := startMirrored(t)
	away.force()
	away.produce("t", 0, "only copy")
	const mark = "left by release 0.8"
	away.alter("t", pulsemq.TopicChange{Set: map[string]string{keyDivergence: mark, keyProblem: stoppedPrefix + mark}})
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(home, away, "t", StatePromoted, "")

	m := runMirror(away, home, Options{})
	awaitCopy(away, home, "t", 3)
	away.switchTo(home)
	m.stop()
	runMirror(home, away, Options{}).awaitState("t", StateMirroring, "")
	home.switchTo(away)
}

func TestADemotedTopicThatWasNeverCopiedIsAProblem(t *testing.T) {
	home, away := startMirrored(t)
	home.create("new", 1)
	home.produce("new", 0, "only copy")
	away.force()
	expectStatus(home, away, "new", StateMissing, "")
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(home, away, "new", StateMissing, "never copied")
}

func TestNeitherOfTwoDemotedTopicsIsToBeDiscarded(t *testing.T) {
	home, away := startMirrored(t)
	home.switchTo(away)
	away.produce("t", 0, "only copy")
	_, err := away.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(home, away, "t", StateStopped, "demoted at both sites")
}
