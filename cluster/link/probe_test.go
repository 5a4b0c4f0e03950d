package link

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func withProbes(p *pair) {
	for i := range p.self {
		p.self[i].Hello.Levels.Newest = core.LevelIntegrity
	}
}

func TestDoubtedConnectionWorksOnceItsProbeHasReturned(t *testing.T) {
	p := newPair(withProbes)
	s := p.session[0]
	for range 2 {
		s.Doubt()
		s.Doubt()
		if s.Flush(); s.Works() || len(p.conn[0].written) != HeaderBytes+probeBytes {
			t.Fatalf("Works is %v after %d bytes were sent, want false after one probe", s.Works(), len(p.conn[0].written))
		}
		if p.move(); !s.Works() {
			t.Fatal("the connection is still in doubt, although the peer has received the probe")
		}
	}
}

func TestOlderReleaseGetsNoProbe(t *testing.T) {
	p := newPair(nil)
	s := p.session[0]
	s.Doubt()
	if s.Flush(); !s.Works() || len(p.conn[0].written) > 0 {
		t.Errorf("Works is %v after %d bytes were sent, want true and none", s.Works(), len(p.conn[0].written))
	}
}
