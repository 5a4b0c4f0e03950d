package link

import "testing"

func TestDoubtedConnectionWorksOnceItsProbeHasReturned(t *testing.T) {
	p := newPair(nil)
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
