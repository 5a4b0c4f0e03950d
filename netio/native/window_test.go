package native

import (
	"encoding/binary"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/proto"
)

func TestInFlightByteLimit(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) { s.WindowBytes = 64 << 10 }})
	s, c := b.connect()
	b.shards[0].mute = true
	batch := testBatch(t, 1, 20<<10)
	for id := range uint64(3) {
		b.receive(s, proto.AppendFrame(nil, 10+id, produce(0, batch)))
	}
	if len(c.sent) > 0 {
		t.Fatal("within the window something was answered")
	}
	// PING and CREDIT do not count toward the window.
	b.ping(s, c)
	c.sent = nil
	b.receive(s, proto.AppendFrame(nil, 20, produce(0, batch)))
	if e := b.wantEnd(s, c, 20, proto.CodeWindowExceeded); e.Limit != 64<<10 {
		t.Fatalf("limit %d", e.Limit)
	}
}

// A single request may exceed the window. Otherwise, a client with a small window could never send
// a large batch.
func TestWindowAdmitsOneLargeRequest(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) { s.WindowBytes = 64 << 10 }})
	s, c := b.connect()
	decode(t, b.ask(s, c, 5, produce(0, testBatch(t, 1, 500<<10))), &proto.ProduceResponse{})
	decode(t, b.ask(s, c, 6, produce(0, testBatch(t, 1, 500<<10))), &proto.ProduceResponse{})
	if s.window.bytes != 0 {
		t.Fatalf("%d bytes are still taken", s.window.bytes)
	}
}

func TestInFlightRequestLimit(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) { s.WindowRequests = 3 }})
	s, c := b.connect()
	b.shards[0].mute = true
	for id := range uint64(3) {
		b.receive(s, proto.AppendFrame(nil, 10+id, fetch(0, 0)))
	}
	b.receive(s, proto.AppendFrame(nil, 13, fetch(0, 0)))
	b.wantEnd(s, c, 13, proto.CodeWindowExceeded)
}

func TestDuplicateRequestID(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, c := b.connect()
	b.receive(s, proto.AppendFrame(nil, 5, produce(0, testBatch(t, 1, 10))))
	b.receive(s, proto.AppendFrame(nil, 5, produce(0, testBatch(t, 1, 10))))
	got := frames(t, c.sent)
	wantError(t, got, 5, proto.CodeInvalidRequest)
	c.sent = nil
	b.run()
	decode(t, frames(t, c.sent), &proto.ProduceResponse{})
}

// credits reads the windows that the broker sent, and answers its PINGs.
func (b *bench) credits(s *session, c *testConn, respond bool) []proto.CreditPush {
	b.t.Helper()
	var list []proto.CreditPush
	sent := c.sent
	c.sent = nil
	for _, f := range frames(b.t, sent) {
		switch {
		case f.header.Command == proto.CommandCredit && !f.header.Answer:
			var m proto.CreditPush
			if err := m.Decode(f.payload); err != nil || f.header.RequestID&proto.ServerIDBit == 0 {
				b.t.Fatalf("bad CREDIT %+v: %v", f.header, err)
			}
			list = append(list, m)
		case f.header.Command == proto.CommandPing && respond:
			m := proto.PingResponse{Opaque: binary.BigEndian.Uint64(f.payload)}
			b.receive(s, proto.AppendFrame(nil, f.header.RequestID, &m))
		}
	}
	return list
}

// windowUser is a connection and the window that its client last received.
type windowUser struct {
	s      *session
	c      *testConn
	window int64
	nextID uint64
}

func (b *bench) user() *windowUser {
	s, c := b.greet()
	return &windowUser{s: s, c: c, window: s.window.granted, nextID: 100}
}

// burst sends batches until the window is full, and reads the responses and CREDITs. It returns how
// often the window changed.
func (b *bench) burst(k *windowUser, batch []byte) int {
	b.t.Helper()
	for pending := int64(0); ; k.nextID++ {
		request := proto.AppendFrame(nil, k.nextID, produce(0, batch))
		if pending += int64(len(request) - proto.FrameHeaderBytes); pending > k.window {
			break
		}
		b.receive(k.s, request)
	}
	if k.s.state != stateOpen {
		b.t.Fatalf("within its window the connection was ended: %v", frames(b.t, k.c.sent))
	}
	b.run()
	return b.read(k)
}

// read reads the CREDITs and answers the PINGs.
func (b *bench) read(k *windowUser) int {
	b.t.Helper()
	credits := b.credits(k.s, k.c, true)
	for _, credit := range credits {
		k.window = int64(credit.WindowBytes)
	}
	return len(credits)
}

// Every new connection gets a window, however many arrive at once, however large the other windows
// are, and even if other clients ignore PINGs.
func TestWindowForEveryConnection(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes,
			s.WindowBudgetBytes = 8<<20, 4<<20
	}})
	batch := testBatch(t, 1, 10<<10)
	for range 40 {
		b.burst(b.user(), batch)
	}
	for range 5000 {
		if s, _ := b.greet(); s.state != stateOpen || s.window.granted != windowBytesMin {
			t.Fatalf("state %d, window %d", s.state, s.window.granted)
		}
	}
}

// A window that is used reaches its maximum within a few responses. An unused one does not grow.
func TestWindowGrowsWithUse(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes,
			s.WindowBudgetBytes = 8<<20, 128<<20
	}})
	quiet, busy := b.user(), b.user()
	small, large := testBatch(t, 1, 100), testBatch(t, 1, 10<<10)
	changes := 0
	for range 5 {
		changes += b.burst(busy, large)
	}
	if busy.window != 8<<20 || changes != 5 {
		t.Errorf("after 5 bursts and %d changes the window has %d bytes", changes, busy.window)
	}
	for id := range uint64(20) {
		b.receive(quiet.s, proto.AppendFrame(nil, 100+id, produce(0, small)))
	}
	if len(quiet.c.sent) > 0 || quiet.s.window.granted != windowBytesMin {
		t.Errorf("a connection that needs little has %d bytes", quiet.s.window.granted)
	}
}

// The sum of the windows stays within the budget. Busy connections share it, and idle ones give up
// their share.
func TestWindowsShareTheBudget(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes,
			s.WindowBudgetBytes = 8<<20, 16<<20
	}})
	batch := testBatch(t, 1, 10<<10)
	all := make([]*windowUser, 60)
	for i := range all {
		all[i] = b.user()
	}
	changes := 0
	play := func(busy []*windowUser) {
		for range 40 {
			for _, k := range busy {
				changes += b.burst(k, batch)
			}
			b.clock.now.Add(1e8)
			b.reactor.Tick()
			for _, k := range all {
				changes += b.read(k)
			}
			if w := &b.reactor.windows; w.granted > w.total {
				t.Fatalf("%d bytes granted of %d", w.granted, w.total)
			}
		}
	}
	play(all[:3])
	if all[0].window != 2<<20 {
		t.Errorf("one of three busy connections has %d bytes, not an eighth of all", all[0].window)
	}
	play(all)
	for i, k := range all {
		if k.window < 100<<10 || k.window > 600<<10 {
			t.Errorf("connection %d of 60 busy ones has %d bytes of %d", i, k.window,
				b.reactor.windows.total)
		}
	}
	play(all[57:])
	if all[59].window < 1<<20 {
		t.Errorf("after the others have become quiet a busy one has %d bytes", all[59].window)
	}
	if changes > 20*len(all) {
		t.Errorf("%d changes of windows for %d connections", changes, len(all))
	}
	for _, k := range all {
		k.c.Close()
	}
	if w := b.reactor.windows; w.granted != 0 || w.holders != 0 || w.open != 0 {
		t.Errorf("windows are lost: %+v", w)
	}
}

// scarce opens a connection with a large window, and others that use up most of the budget.
func (b *bench) scarce() *windowUser {
	b.t.Helper()
	batch := testBatch(b.t, 1, 10<<10)
	grown := func() *windowUser {
		k := b.user()
		for b.burst(k, batch) > 0 {
		}
		return k
	}
	first := grown()
	for !b.reactor.windows.scarce() {
		grown()
	}
	b.shards[0].mute = true
	return first
}

func TestShrunkWindowAppliesOnceTheClientHasReadIt(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes,
			s.WindowBudgetBytes = 8<<20, 1<<20
	}})
	k := b.scarce()
	s, c, was := k.s, k.c, k.window
	b.reactor.Tick()
	got := b.credits(s, c, false)
	if len(got) != 1 || int64(got[0].WindowBytes) >= was {
		t.Fatalf("windows sent: %+v, had %d", got, was)
	}
	// The client has not read the new window yet, and still uses the old one.
	b.receive(s, proto.AppendFrame(nil, 10, produce(0, testBatch(t, 1, 60<<10))))
	b.receive(s, proto.AppendFrame(nil, 11, produce(0, testBatch(t, 1, 60<<10))))
	if s.state != stateOpen {
		t.Fatal("punished for a window that it could not know of")
	}
	b.receive(s, proto.AppendFrame(nil, s.window.barrier, &proto.PingResponse{}))
	if s.window.enforced != int64(got[0].WindowBytes) {
		t.Fatalf("%d enforced after the client had read %d", s.window.enforced, got[0].WindowBytes)
	}
	b.receive(s, proto.AppendFrame(nil, 12, produce(0, testBatch(t, 1, 10))))
	b.wantEnd(s, c, 12, proto.CodeWindowExceeded)
}

// A client that ignores the PING keeps its larger window only for the handshake timeout.
func TestShrunkWindowAppliesAfterATimeout(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes,
			s.WindowBudgetBytes = 8<<20, 1<<20
	}})
	k := b.scarce()
	s, was := k.s, k.window
	b.reactor.Tick()
	if s.window.barrier == 0 || s.window.enforced != was {
		t.Fatal("the window is not on its way to be smaller")
	}
	b.clock.now.Add(b.reactor.settings.HandshakeTimeout)
	b.reactor.Tick()
	if s.window.barrier != 0 || s.window.enforced >= was || s.window.enforced != s.window.granted {
		t.Fatalf("%d enforced, %d granted, had %d", s.window.enforced, s.window.granted, was)
	}
}

func TestWindowBudgetNeverOverdrawn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		budget := windowBudget{total: rapid.Int64Range(0, 8<<20).Draw(t, "total")}
		var held []int64
		t.Repeat(map[string]func(*rapid.T){
			"enter": func(t *rapid.T) { held = append(held, budget.acquire()) },
			"grow": func(t *rapid.T) {
				if len(held) > 0 {
					i := rapid.IntRange(0, len(held)-1).Draw(t, "i")
					larger := budget.larger(held[i], rapid.Int64Range(0, 16<<20).Draw(t, "used"),
						rapid.Int64Range(windowBytesMin, 16<<20).Draw(t, "want"))
					if larger < held[i] {
						t.Fatalf("grown from %d to %d", held[i], larger)
					}
					budget.change(held[i], larger)
					held[i] = larger
				}
			},
			"leave": func(t *rapid.T) {
				if len(held) > 0 {
					budget.release(held[0])
					held = held[1:]
				}
			},
			"": func(t *rapid.T) {
				sum := int64(0)
				for _, w := range held {
					sum += w
				}
				if sum != budget.bytes() || budget.granted > budget.total ||
					int(budget.open) != len(held) {
					t.Fatalf("%+v, held %d", budget, sum)
				}
			},
		})
	})
}

// A group member always has a heartbeat in flight. Its batches must therefore fit in its window,
// because a request may exceed the window only if nothing else is in flight.
func TestLargestBatchFitsAlongsideAHeartbeat(t *testing.T) {
	b := newBench(t, benchOptions{settings: func(s *Settings) {
		s.WindowBytes, s.WindowBudgetBytes, s.BatchBytesMax = 8<<20, 16<<20, 1<<20
	}})
	for i := range 20 {
		s := b.user().s
		b.receive(s, proto.AppendFrame(nil, 100, &proto.HeartbeatRequest{Group: "g"}))
		if fits := s.window.granted > 1<<20; fits != (i < 8) {
			t.Errorf("member %d has a window of %d bytes", i, s.window.granted)
		}
	}
}
