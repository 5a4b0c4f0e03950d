package link

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const beatBytesMin = 20

// Beat is a node's sign of life for the Detector of another node.
type Beat struct {
	Timeout time.Duration // the sender's cluster.failure-timeout; whole milliseconds on the wire
	SentAt  int64         // by the sender's monotonic clock
	// Echo is the SentAt of the last beat that the sender received, plus the time since then. It is 0
	// if there was none.
	Echo int64
	// Silent are the nodes that the sender finds silent, at most NodesMax.
	Silent []core.NodeID
}

// AppendBeat appends a BEAT.
func AppendBeat(b []byte, beat *Beat) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint32(b, uint32(beat.Timeout.Milliseconds()))
	b = binary.BigEndian.AppendUint64(b, uint64(beat.SentAt))
	b = binary.BigEndian.AppendUint64(b, uint64(beat.Echo))
	for _, node := range beat.Silent {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return finish(b, start, KindBeat, 0)
}

// decode reads the head of a BEAT, reusing beat.Silent.
func (beat *Beat) decode(head []byte) error {
	beat.Timeout = time.Duration(binary.BigEndian.Uint32(head)) * time.Millisecond
	beat.SentAt = int64(binary.BigEndian.Uint64(head[4:]))
	beat.Echo = int64(binary.BigEndian.Uint64(head[12:]))
	beat.Silent = beat.Silent[:0]
	for list := head[beatBytesMin:]; len(list) > 0; list = list[4:] {
		if len(list) < 4 {
			return errTruncatedList(KindBeat)
		}
		beat.Silent = append(beat.Silent, core.NodeID(binary.BigEndian.Uint32(list)))
	}
	return nil
}

// SendBeat sends a beat, unless earlier output is waiting for the socket. That output is just as good a
// sign of life.
func (s *Session) SendBeat(beat *Beat) {
	if s.state == stateOpen && s.conn.Buffered() == 0 {
		s.out = AppendBeat(s.out, beat)
		s.Flush()
	}
}
