package link

import "encoding/binary"

const timeBytes = 16

// Time is what a node reports about its clock, in nanoseconds since the Unix epoch.
type Time struct {
	Wall int64 // the machine's wall clock, uncorrected
	// Agreed is the cluster's time, or 0 if the node has not yet seen a majority agree.
	Agreed int64
}

// AppendTime appends a TIME frame.
func AppendTime(b []byte, t Time) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint64(b, uint64(t.Wall))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Agreed))
	return finish(b, start, KindTime, 0)
}

func decodeTime(head []byte) Time {
	return Time{Wall: int64(binary.BigEndian.Uint64(head)),
		Agreed: int64(binary.BigEndian.Uint64(head[8:]))}
}

// Clocks exchanges the time with other nodes.
type Clocks interface {
	// Time returns what this node reports now.
	Time() Time
	// Reported is called with the time that a peer reports. On each connection, the peer's first
	// report arrives before anything else that it sends.
	Reported(peer *Hello, t Time)
}

// appendTime reports this node's time.
func (s *Session) appendTime() {
	if s.self.Clocks != nil {
		s.out = AppendTime(s.out, s.self.Clocks.Time())
	}
}
