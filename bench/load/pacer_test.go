package load

import (
	"context"
	"io"
	"net"
	"runtime"
	"runtime/pprof"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/proto"
)

// slowServer is a server that acknowledges every request after a known delay.
type slowServer struct {
	delay time.Duration
	stall time.Duration // for which the last connection reads nothing at first
	busy  time.Duration // for which every request is rejected at first
}

func (server slowServer) serve(conn net.Conn, stall time.Duration) {
	var responses sync.WaitGroup
	defer responses.Wait()
	hello(conn)
	busyUntil := time.Now().Add(server.busy)
	time.Sleep(stall)
	header := make([]byte, proto.FrameHeaderBytes)
	for {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		h, _, _ := proto.DecodeFrameHeader(header, 1<<20)
		io.CopyN(io.Discard, conn, int64(h.PayloadBytes()))
		var response proto.Message = &proto.ProduceResponse{Durability: proto.DurabilitySync}
		if h.Command == proto.CommandListOffsets {
			response = &proto.ListOffsetsResponse{}
		} else if h.RequestID&slotMask == slotNone {
			continue
		} else if time.Now().Before(busyUntil) {
			response = &proto.Error{Code: proto.CodeOverloaded, WaitMs: 50}
		}
		responses.Go(func() {
			time.Sleep(server.delay)
			conn.Write(proto.AppendFrame(nil, h.RequestID, response))
		})
	}
}

// run sends single messages to the server, and returns the tally of each connection.
func (server slowServer) run(t *testing.T, spec SendingSpec,
	newTimer func() (timer, error)) []*Tally {
	t.Helper()
	var err error
	spec.Template, err = payload.NewTemplate(payload.Spec{Run: 1, Records: 1, RecordBytes: 64})
	if err != nil {
		t.Fatal(err)
	}
	spec.Topic, spec.Clock = &Topic{}, NewClock()
	spec.Ledger = ledger.New(ledger.Shape{Run: 1, Producers: spec.Connections, Partitions: 1,
		RecordsPerMark: 1})
	s := &Sending{spec: spec, newTimer: newTimer}
	var servers sync.WaitGroup
	defer servers.Wait()
	defer s.Close()
	for i := range spec.Connections {
		var stall time.Duration
		if i == spec.Connections-1 {
			stall = server.stall
		}
		near, far := net.Pipe()
		servers.Go(func() { server.serve(far, stall) })
		l, err := link.Open(t.Context(), near, "test")
		if err != nil {
			t.Fatal(err)
		}
		s.links, s.shares = append(s.links, l), append(s.shares, Share{Partitions: []Partition{{}}})
	}
	s.prepare()
	if err := s.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s.Tallies()
}

// fakeTimer sleeps on synctest's clock, and wakes up late by a fixed time.
type fakeTimer struct{ late time.Duration }

func (f fakeTimer) sleep(d time.Duration) error {
	time.Sleep(d + f.late)
	return nil
}

func (fakeTimer) close() {}

func (f fakeTimer) new() (timer, error) { return f, nil }

// expectLatency checks the shortest and the longest latency, within the histogram's precision.
func expectLatency(t *testing.T, tally *Tally, least, most time.Duration) {
	t.Helper()
	h := tally.Latency
	if !h.ValuesAreEquivalent(h.Min(), least.Microseconds()) ||
		!h.ValuesAreEquivalent(h.Max(), most.Microseconds()) {
		t.Errorf("latencies are %d to %d µs, want %v to %v", h.Min(), h.Max(), least, most)
	}
}

func TestFixedRateMeasuresAKnownDelay(t *testing.T) {
	const delay = 2 * time.Millisecond
	for _, c := range []struct {
		rate        float64
		connections int
		duration    time.Duration
	}{{200, 1, time.Second}, {200, 8, time.Second}, {100_000, 64, 50 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			sum := Merge(slowServer{delay: delay}.run(t, SendingSpec{Rate: c.rate, InFlight: 8,
				Connections: c.connections, Duration: c.duration, Acks: proto.AcksDurable},
				fakeTimer{}.new))
			want := int64(c.rate * c.duration.Seconds())
			if sum.Requests != want || sum.Unsent != 0 {
				t.Errorf("%+v: %d requests were sent and %d were not, want %d and 0", c,
					sum.Requests, sum.Unsent, want)
			}
			expectLatency(t, sum, delay, delay)
		})
	}
}

// The server needs 15 ms for a request, and one is due every 10 ms, so each waits 5 ms longer.
func TestLatencyIncludesTheWaitForAnOverloadedServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sum := Merge(slowServer{delay: 15 * time.Millisecond}.run(t, SendingSpec{Rate: 100,
			InFlight: 1, Connections: 1, Records: 100, Acks: proto.AcksDurable}, fakeTimer{}.new))
		expectLatency(t, sum, 15*time.Millisecond, (15+99*5)*time.Millisecond)
	})
}

func TestUntilEndsARunEarly(t *testing.T) {
	for after, want := range map[time.Duration]int64{0: 1, 95 * time.Millisecond: 10} {
		synctest.Test(t, func(t *testing.T) {
			until, cancel := context.WithTimeout(t.Context(), after)
			defer cancel()
			sum := Merge(slowServer{delay: time.Second}.run(t, SendingSpec{Rate: 100, InFlight: 100,
				Connections: 1, Duration: time.Hour, Until: until, Acks: proto.AcksDurable},
				fakeTimer{}.new))
			if sum.Requests != want || sum.Unsent != 0 {
				t.Errorf("after %v: %d requests were acknowledged and %d not sent, want %d and 0",
					after, sum.Requests, sum.Unsent, want)
			}
		})
	}
}

func TestNeedAckRetriesPastTheEnd(t *testing.T) {
	for needAck, want := range map[bool]int64{false: 0, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			sum := Merge(slowServer{delay: time.Millisecond, busy: time.Second}.run(t,
				SendingSpec{Rate: 100, InFlight: 1, Connections: 1, Acks: proto.AcksDurable,
					Duration: 200 * time.Millisecond, NeedAck: needAck}, fakeTimer{}.new))
			if sum.Requests != want || sum.Errors.Load() == 0 {
				t.Errorf("NeedAck %v: %d requests were acknowledged and %d rejected, want %d and some",
					needAck, sum.Requests, sum.Errors.Load(), want)
			}
		})
	}
}

func TestStalledConnectionDoesNotDelayTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		tallies := slowServer{delay: ms, stall: 502 * ms}.run(t, SendingSpec{Rate: 200,
			InFlight: 100, Connections: 2, Duration: time.Second, Acks: proto.AcksDurable},
			fakeTimer{}.new)
		expectLatency(t, tallies[0], ms, ms)
		expectLatency(t, tallies[1], ms, 498*ms) // its first request was due at 5 ms
	})
}

// Without acknowledgments, no response triggers a send, so one signal must cover a whole backlog.
func TestLateTimerDoesNotLowerTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sum := Merge(slowServer{}.run(t, SendingSpec{Rate: 10_000, InFlight: 1, Connections: 1,
			Duration: 100 * time.Millisecond, Acks: proto.AcksNone},
			fakeTimer{late: time.Millisecond}.new))
		if sum.Requests < 989 { // the requests of the last late wakeup miss the end
			t.Errorf("%d of 1,000 requests were sent", sum.Requests)
		}
	})
}

// This test uses the real clock and timer, so it has no upper bound on time.
func TestFixedRateNeedsNoThreadPerConnection(t *testing.T) {
	const delay = 5 * time.Millisecond
	connections := 100 + 4*runtime.GOMAXPROCS(0)
	threads := pprof.Lookup("threadcreate")
	before, began := threads.Count(), time.Now()
	sum := Merge(slowServer{delay: delay}.run(t, SendingSpec{Rate: 10_000, InFlight: 8,
		Connections: connections, Records: 1000, Acks: proto.AcksDurable}, newTimer))
	if created := threads.Count() - before; created > connections/2 {
		t.Errorf("%d threads were created for %d connections", created, connections)
	}
	took, least := time.Since(began), time.Duration(sum.Latency.Min()+10)*time.Microsecond
	if sum.Requests != 1000 || took < 100*time.Millisecond || least < delay {
		t.Errorf("%d requests took %v, the fastest %v; want 1000, at least 100ms and at least %v",
			sum.Requests, took, least, delay)
	}
}
