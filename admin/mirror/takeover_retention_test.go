package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// copyOnce mirrors everything that a source has now.
func copyOnce(source, destination *fixture, o Options) {
	source.t.Helper()
	m := runMirror(source, destination, o)
	m.awaitCheckpoint()
	m.stop()
}

func (s *fixture) trim(topic string, before int64) {
	s.t.Helper()
	_, err := s.admin.DeleteRecords(s.ctx, topic, 0, before)
	must(s.t, err)
}

func (s *fixture) demote() {
	s.t.Helper()
	_, err := s.tryDemote(Options{}, DemoteOptions{})
	must(s.t, err)
}

func TestATakeoverEndsWithTheLongerRetention(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1, "retention.ms=1h", "retention.bytes=2GiB")
	copyOnce(home, away, Options{})
	home.switchTo(away)
	away.alter("t", pulsemq.TopicChange{Set: map[string]string{"retention.ms": "2h", "retention.bytes": "1GiB"}})

	m := newMirror(away, home, Options{KeepHistory: true})
	m.activeHere = func() []string { return nil }
	sources, err := m.connect(home.ctx)
	must(t, err)
	d, err := home.admin.DescribeTopic(home.ctx, "t")
	must(t, err)
	must(t, m.takeOver(home.ctx, sources[0], &d))
	if age, size := home.setting("t", "retention.ms"), home.setting("t", "retention.bytes"); age != "2h" || size != "2GiB" {
		t.Errorf("the topic has the limits %s and %s, want 2h and 2GiB", age, size)
	}
}
