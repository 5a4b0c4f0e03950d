package netio

import (
	"testing"

	"github.com/pulsemq/pulsemq/netio/netiotest"
)

func TestBusyConnectionFreesTheQueuesOfABurst(t *testing.T) {
	r, clock, _ := testReactor(1)
	conns := make([]*Conn, 100)
	for i := range conns {
		s := &testSocket{forgets: true}
		s.conn = r.Open(s, echo("a"), Address{})
		conns[i] = s.conn
	}
	// The reactor's buffer pool has a limit of its own, and is not part of what a connection keeps.
	for range pooledBuffersMax {
		r.PutBuffer(make([]byte, 0, bufferBytesMin))
	}
	usage := netiotest.Measure(func() {
		for _, c := range conns {
			for range 1000 {
				c.SendRecords(append(c.Head(), 'h'), Records{})
			}
			r.Flush()
			for range 64 {
				c.throttle.acks.Push(heldAck{})
			}
			for range 64 {
				c.throttle.acks.Pop()
			}
		}
		for range 2 {
			clock.now += TrimInterval
			for _, c := range conns {
				c.Receive(nil)
			}
			r.Tick()
		}
	})
	if got := usage.Retained / len(conns); got > 1<<10 {
		t.Errorf("a connection keeps %d bytes, want at most 1 KiB", got)
	}
}
