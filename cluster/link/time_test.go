package link

import "testing"

type countedClocks struct{ reports int }

func (*countedClocks) Time() Time              { return Time{Wall: 1} }
func (c *countedClocks) Reported(*Hello, Time) { c.reports++ }

func TestTimeReachesThePeer(t *testing.T) {
	var peer countedClocks
	p := newPair(func(p *pair) {
		p.link = Control
		p.self[0].Clocks, p.self[1].Clocks = new(countedClocks), &peer
	})
	p.tick(int64(PingInterval))
	if p.move(); !p.session[1].Open() || peer.reports == 0 {
		t.Errorf("the peer got %d TIME frames, want at least one; open: %v", peer.reports, p.session[1].Open())
	}
}
