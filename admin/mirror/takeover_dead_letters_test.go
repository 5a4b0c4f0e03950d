package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func (s *fixture) mark(topic string, state proto.DeadLetterState, base, next int64) {
	s.t.Helper()
	m := New(nil, s.admin, Options{Timeout: processtest.Patience})
	must(s.t, m.atDestination(partitionKey{topic, 0}).Call(s.ctx, func(id pulsemq.TopicID) proto.Message {
		return &proto.MarkDeadLettersRequest{TopicID: id, Ranges: []proto.DeadLetterRange{{BaseOffset: base, NextOffset: next, State: state}}}
	}, new(proto.MarkDeadLettersResponse)))
}

func TestAMirrorContinuesNoTopicWithUncopiedReplaysOrDiscards(t *testing.T) {
	const replayed, discarded = proto.DeadLetterStateReplayed, proto.DeadLetterStateDiscarded
	home, away := startFixture(t), startFixture(t)
	for _, topic := range []string{"copied", "replayed", "discarded", "both", "trimmed"} {
		home.create(topic, 1)
		home.produce(topic, 0, "a", "b", "c", "d")
		home.mark(topic, replayed, 0, 1)
	}
	copyOnce(home, away, Options{})
	home.mark("replayed", replayed, 1, 3)
	home.mark("discarded", discarded, 3, 4)
	home.mark("both", replayed, 1, 3)
	home.mark("trimmed", replayed, 1, 2)
	away.force()
	away.mark("both", discarded, 1, 2)
	away.mark("both", replayed, 2, 4)
	away.trim("trimmed", 2)
	home.demote()

	m := runMirror(away, home, Options{})
	for _, topic := range []string{"copied", "both", "trimmed"} {
		m.awaitState(topic, StateMirroring, "")
	}
	expectStatus(away, home, "replayed", StateStopped, "partition 0 offset 1 was replayed here")
	expectStatus(away, home, "discarded", StateStopped, "partition 0 offset 3 was discarded here")
	m.awaitState("replayed", StateStopped, "--discard")

	_, err := home.tryDemote(only("replayed"), DemoteOptions{Discard: true})
	must(t, err)
	away.mark("discarded", discarded, 3, 4)
	m.awaitState("discarded", StateMirroring, "")
	awaitCopy(away, home, "replayed", 4)
	away.switchTo(home)
	letters, err := home.admin.DescribeDeadLetters(home.ctx, "replayed", 0)
	if must(t, err); letters.Waiting != 3 {
		t.Errorf("got %+v, want 3 waiting dead letters", letters)
	}
}
