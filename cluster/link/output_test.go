package link

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

// countingConn counts the writes to a connection, and the most slices in one of them.
type countingConn struct {
	*testConn
	writes, slicesMax int
}

func (c *countingConn) Write(p []byte) error { return c.Writev([][]byte{p}) }

func (c *countingConn) Writev(ps [][]byte) error {
	c.writes, c.slicesMax = c.writes+1, max(c.slicesMax, len(ps))
	return c.testConn.Writev(ps)
}

func TestCorkedSessionWritesTheSameBytesInFewerWrites(t *testing.T) {
	for frames, want := range map[int]int{1: 1, 100: 1, bodiesMax: 1, bodiesMax + 1: 2, 1100: 3} {
		var streams [2][]byte
		for i, corked := range []bool{false, true} {
			p := newPair(func(p *pair) { p.self[1].Hello.Credit = 1 << 20 })
			s, conn := p.session[0], &countingConn{testConn: p.conn[0]}
			if s.conn = conn; corked {
				s.Cork()
			}
			for n := range frames {
				body := fmt.Append(nil, n)
				if n%2 == 0 {
					s.SendBatch(1, []Entry{{Bytes: uint32(len(body))}}, [][]byte{body})
				} else {
					s.SendMessage(0, 1, 7, body)
				}
			}
			s.Flush()
			streams[i] = slices.Clone(conn.written)
			if corked && conn.writes != want || conn.slicesMax > SlicesMax {
				t.Errorf("%d frames took %d writes of up to %d slices, want %d writes", frames,
					conn.writes, conn.slicesMax, want)
			}
			if p.move(); len(p.owner[1].batches)+len(p.owner[1].messages) != frames {
				t.Errorf("not all of %d frames arrived: %v", frames, p.owner[1].closed)
			}
		}
		if !bytes.Equal(streams[0], streams[1]) {
			t.Errorf("corking changed the bytes of %d frames", frames)
		}
	}
}
