package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// wantProgressReport removes the first frame that the broker has sent, which must be a CREDIT.
func (b *bench) wantProgressReport(c *testConn) (report proto.CreditPush) {
	b.t.Helper()
	got := frames(b.t, c.sent)
	if len(got) == 0 || got[0].header.Command != proto.CommandCredit || report.Decode(got[0].payload) != nil {
		b.t.Fatalf("got %v, want a CREDIT first", got)
	}
	c.sent = c.sent[proto.FrameHeaderBytes+len(got[0].payload):]
	return report
}

func TestSlowUploadGetsProgressReports(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, c := b.connect()
	request := proto.AppendFrame(nil, 10, produce(0, testBatch(t, 1, 10<<10)))
	b.clock.now.Add(4 * progressInterval) // the time before a request doesn't count
	for piece, due := range []bool{false, false, true, false, true} {
		b.receive(s, request[1000*piece:][:1000])
		if due {
			if got := b.wantProgressReport(c); int64(got.WindowBytes) != s.window.granted {
				t.Errorf("the report has a window of %d bytes, want %d", got.WindowBytes, s.window.granted)
			}
		}
		if len(c.sent) > 0 {
			t.Fatalf("got %v after piece %d, want one report per interval", frames(t, c.sent), piece)
		}
		b.clock.now.Add(progressInterval / 2)
	}
	b.clock.now.Add(4 * progressInterval)
	b.reactor.Tick()
	if len(c.sent) > 0 {
		t.Fatalf("got %v, want no report after the upload has stalled", frames(t, c.sent))
	}
}

// The broker's PING is behind the download, so the client has no reason to send anything.
func TestSlowDownloadIsNotIdle(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, c := b.connect()
	b.fill(1, 600<<10)
	c.room = 0
	b.receive(s, proto.AppendFrame(nil, 10, fetch(0, 0)))
	b.run()
	for range 20 {
		b.clock.now.Add(testSettings().IdleTimeout / 10)
		c.room = 10 << 10
		c.take()
		b.reactor.Tick()
	}
	if s.state != stateOpen {
		t.Fatal("the connection was closed while the client was reading")
	}
	c.room = 1 << 20
	c.take()
	b.reactor.Tick()
	b.clock.now.Add(testSettings().IdleTimeout)
	b.reactor.Tick()
	if s.state != stateEnded {
		t.Fatal("the connection is still open, want it closed for being idle after the download")
	}
}
