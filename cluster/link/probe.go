package link

import "time"

// probeBytes is more than a jumbo frame holds, so a PROBE needs a packet of the largest size.
const probeBytes = 9 << 10

// probeState tracks a connection's probes. At most one is in flight.
type probeState struct {
	pending bool
	doubted bool
	wait    time.Duration // until Probe sends another
	echoed  uint64        // on the accepting side, the value of Session.written at the end of the last one
}

// AppendProbe appends a PROBE.
func AppendProbe(b []byte) []byte {
	b, start := begin(b)
	return finish(append(b, make([]byte, probeBytes)...), start, KindProbe, 0)
}

// Probe makes the next Flush send a PROBE on a dialed connection, at most once per IdleTimeout. The peer sends it
// back. If the path drops large packets in either direction, the connection hangs and times out.
func (s *Session) Probe() {
	if s.dialed && s.state == stateOpen && !s.probe.pending && s.probe.wait == 0 {
		s.probe.pending, s.probe.wait = true, IdleTimeout
		s.out = AppendProbe(s.out)
	}
}

// Doubt probes a dialed connection now. Works returns false until the probe has returned.
func (s *Session) Doubt() {
	s.probe.wait = 0
	s.Probe()
	s.probe.doubted = s.probe.pending
}

// Works reports whether the connection is open and not in doubt.
func (s *Session) Works() bool { return s.state == stateOpen && !s.probe.doubted }

func (s *Session) handleProbe() {
	if s.dialed {
		s.probe.pending, s.probe.doubted = false, false
	} else if s.written-uint64(s.conn.Buffered()) >= s.probe.echoed { // queue at most one for a peer that is not reading
		s.out = AppendProbe(s.out)
		s.probe.echoed = s.written + uint64(len(s.out))
	}
}
