package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/netio"
)

// heldBytesMax is the test reactors' limit on the bytes of pending requests.
const heldBytesMax = 32 << 20

func TestReadingPausesForProducersThatAreTooFarAhead(t *testing.T) {
	for _, acks := range []int16{acksAll, acksNone} {
		b := newBench(t)
		batch := request(1, produce(9, acks, testBatch(t, string(make([]byte, 600<<10))), 0))
		// The second batch exceeds the connection's limit on bytes in flight. The third and fourth
		// use new connections, and the fourth exceeds the reactor's limit.
		for i, want := range []bool{false, true, false, true} {
			if i >= 2 {
				b.open()
			}
			if b.receive(batch); b.socket.conn.Paused() != want {
				t.Errorf("after batch %d: paused is not %v", i+1, want)
			}
		}
		if b.run(); b.socket.conn.Paused() || b.reactor.unacked != 0 {
			t.Errorf("after the answers: paused, or %d bytes", b.reactor.unacked)
		}
	}
}

// largeRequests returns two requests of about 200 KB each. The broker has to keep all of those
// bytes in memory until it responds.
func largeRequests() (metadata, unknownTopics []byte) {
	m, p := &kmsg.MetadataRequest{Version: 9}, &kmsg.ProduceRequest{Version: 9, Acks: acksAll}
	name := strings.Repeat("x", 2000)
	for range 100 {
		m.Topics = append(m.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		p.Topics = append(p.Topics, kmsg.ProduceRequestTopic{Topic: name})
	}
	return request(1, m), request(1, p)
}

// Many connections each start a request, and none finishes it.
func TestUnfinishedRequestsAreBounded(t *testing.T) {
	metadata, unknownTopics := largeRequests()
	for _, large := range [][]byte{metadata, unknownTopics} {
		b := newBench(t)
		var sockets []*testSocket
		for range 250 {
			b.open()
			b.receive(large[:100])
			sockets = append(sockets, b.socket)
		}
		kept := 0
		for _, b.socket = range sockets {
			if b.receive(large[100 : len(large)-1]); b.socket.conn.Open() {
				kept += len(large) - 1
			}
		}
		if kept > heldBytesMax || kept < heldBytesMax/2 {
			t.Errorf("%d bytes are kept", kept)
		}
		for _, s := range sockets {
			s.Close()
		}
		if b.reactor.held != 0 {
			t.Errorf("%d bytes are counted without a connection", b.reactor.held)
		}
	}
}

func TestAFullReactorClosesThePrincipalThatHoldsTheMost(t *testing.T) {
	large, _ := largeRequests()
	// The greedy principal uses a few large requests, or many that are too small to be rejected.
	for _, greedyBytes := range []int{len(large) - 1, 4 << 10} {
		b := newBench(t)
		b.reactor.Memory.KafkaInput.Max = heldCopies * 10 * len(large)
		greedy, modest, late := new(netio.Principal), new(netio.Principal), new(netio.Principal)
		begin := func(p *netio.Principal, bytes int) *session {
			b.open()
			b.socket.conn.Principal = p
			b.receive(large[:bytes])
			return b.session
		}
		bystander := begin(modest, len(large)-1)
		var flood []*session
		for b.reactor.canHold(greedyBytes) {
			flood = append(flood, begin(greedy, greedyBytes))
		}
		if !begin(greedy, len(large)-1).ended || flood[0].ended {
			t.Error("the principal that holds the most did not lose its new connection")
		}
		if begin(late, len(large)-1).ended || bystander.ended {
			t.Error("a principal that holds little lost its connection")
		}
		closed := 0
		for _, s := range flood {
			if s.ended {
				closed++
			}
		}
		if closed == 0 || closed > len(large)/greedyBytes+1 || !b.reactor.canHold(0) {
			t.Errorf("%d connections were closed and %d bytes are held, want just enough room",
				closed, b.reactor.held)
		}
	}
}

func TestSmallRequestsPassAFullReactor(t *testing.T) {
	b := newBench(t)
	b.reactor.held = heldBytesMax
	ask(b, fetchFrom(12, 0, 0, 0), kmsg.NewPtrFetchResponse())
}

// One client cannot fill the reactor with requests that are queued after a blocked one.
func TestLargeRequestsThatWaitPauseReading(t *testing.T) {
	b := newBench(t)
	metadata, _ := largeRequests()
	b.receive(request(1, fetchFrom(12, 500, 0)))
	b.receive(metadata)
	b.receive(metadata)
	b.run()
	paused := b.socket.conn.Paused()
	if b.expire(); !paused || b.socket.conn.Paused() || b.reactor.held != 0 {
		t.Errorf("paused: %v, then %v with %d bytes", paused, b.socket.conn.Paused(),
			b.reactor.held)
	}
}
