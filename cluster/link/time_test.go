package link

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

type countedClocks struct{ reports int }

func (*countedClocks) Time() Time              { return Time{Wall: 1} }
func (c *countedClocks) Reported(*Hello, Time) { c.reports++ }

// Release 0.2 closes a connection that carries a TIME frame. Each connection checks the feature
// level in the peer's HELLO, so a node that is rolled back stops getting them.
func TestTimeIsSentOnlyToPeersThatKnowIt(t *testing.T) {
	for _, level := range []core.Level{core.LevelSafeguards, core.LevelSafeguards - 1} {
		var peer countedClocks
		p := newPair(func(p *pair) {
			p.link = Control
			p.self[0].Hello.Levels = Levels{core.LevelCluster, core.LevelSafeguards}
			p.self[1].Hello.Levels = Levels{core.LevelCluster, level}
			p.self[0].Clocks, p.self[1].Clocks = new(countedClocks), &peer
		})
		p.tick(int64(PingInterval))
		p.move()
		if !p.session[1].Open() || peer.reports > 0 != (level == core.LevelSafeguards) {
			t.Errorf("a peer at level %d got %d TIME frames; open: %v", level, peer.reports, p.session[1].Open())
		}
	}
}
