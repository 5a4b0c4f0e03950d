package native

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func watchFrom(epoch uint64) *proto.MetadataRequest {
	return &proto.MetadataRequest{Selection: proto.TopicSelectionIDs, WatchEpoch: epoch}
}

// watching returns a connection whose watch, request 7, is waiting.
func (b *bench) watching() (*session, *testConn) {
	b.t.Helper()
	s, c := b.connect()
	if got := b.ask(s, c, 7, watchFrom(b.view.epoch)); len(got) > 0 {
		b.t.Fatalf("got %v, want the watch to wait", got)
	}
	return s, c
}

// publish makes a metadata change, and runs the turn that follows it.
func (b *bench) publish(newLeader bool) (wait int64) {
	next := *b.view
	if next.epoch++; newLeader {
		next.leadersEpoch = next.epoch
	}
	b.view = &next
	b.views.Publish(b.view)
	return b.reactor.Turn()
}

func TestWatchEndsWhenALeaderChanges(t *testing.T) {
	b := newBench(t, benchOptions{})
	_, c := b.watching()
	b.views.SetQuorum(true)
	b.views.SetSilent([]mail.LostNode{{Node: 2, CutLink: true}, {Node: 3}})
	kicked := &b.links[0].Reactor.(*kicks).count
	before := kicked.Load()
	b.publish(true)
	if kicked.Load() == before {
		t.Error("the new metadata did not wake the reactor")
	}
	m := decode(t, frames(t, c.sent), &proto.MetadataResponse{})
	if m.MetadataEpoch != 6 || m.SameLeaders || !slices.Equal(m.SilentNodes, []uint32{3}) || len(m.Brokers) != 1 {
		t.Fatalf("got %+v, want epoch 6, new leaders, the brokers and the silent node 3", m)
	}

	s, c := b.connect()
	if m := decode(t, b.ask(s, c, 7, watchFrom(5)), &proto.MetadataResponse{}); m.SameLeaders {
		t.Fatalf("got %+v, want a client that has missed the change to learn of it", m)
	}
}

func TestWatchWaitsASecondDespiteOtherChanges(t *testing.T) {
	b := newBench(t, benchOptions{})
	_, c := b.watching()
	b.publish(false)
	b.clock.now.Add(int64(time.Second) - 1)
	if b.reactor.Tick(); len(c.sent) > 0 {
		t.Fatal("the watch ended early")
	}
	b.clock.now.Add(1)
	b.reactor.Tick()
	if m := decode(t, frames(t, c.sent), &proto.MetadataResponse{}); m.MetadataEpoch != 6 || !m.SameLeaders {
		t.Fatalf("got %+v, want epoch 6 and the same leaders", m)
	}
}

func TestManyWatchesAreWokenLessOften(t *testing.T) {
	for clients, pause := range map[int]time.Duration{1: 10 * time.Millisecond, 10_000: 500 * time.Millisecond} {
		b := newBench(t, benchOptions{})
		var conns []*testConn
		for range clients {
			_, c := b.watching()
			conns = append(conns, c)
		}
		b.publish(true)
		if i := slices.IndexFunc(conns, func(c *testConn) bool { return len(c.sent) == 0 }); i >= 0 {
			t.Fatalf("client %d of %d was not told of the first change", i, clients)
		}
		_, c := b.watching()
		if wait := time.Duration(b.publish(true)); wait != pause || len(c.sent) > 0 {
			t.Fatalf("%d clients: the next turn is in %v, and %d bytes were sent; want %v and none", clients, wait, len(c.sent), pause)
		}
		b.clock.now.Add(int64(pause))
		b.reactor.Turn()
		decode(t, frames(t, c.sent), &proto.MetadataResponse{})
	}
}

func TestWatchIsRejectedByANodeThatIsOfNoUse(t *testing.T) {
	for name, fail := range map[string]func(*bench){
		"stale":    func(b *bench) { b.views.SetStale("it has no controller"); b.reactor.Tick() },
		"behind":   func(b *bench) { b.views.SetAhead(2); b.reactor.Tick() },
		"stopping": func(b *bench) { b.reactor.Drain() },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, benchOptions{})
			s, c := b.watching()
			fail(b)
			wantError(t, frames(t, c.sent), 7, proto.CodeShuttingDown)
			wantError(t, b.ask(s, c, 8, watchFrom(5)), 8, proto.CodeShuttingDown)
		})
	}
}

func TestSessionHasOneWatchOutsideItsWindow(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, c := b.watching()
	got := b.ask(s, c, 8, watchFrom(5))
	if decode(t, got, &proto.MetadataResponse{}); got[0].header.RequestID != 7 {
		t.Fatalf("request %d got a response, want the earlier watch", got[0].header.RequestID)
	}
	if s.Busy() || s.window.bytes != 0 {
		t.Fatalf("busy: %v, %d bytes in the window; want an idle session", s.Busy(), s.window.bytes)
	}
	for _, m := range []*proto.MetadataRequest{{WatchEpoch: 5},
		{WatchEpoch: 5, Selection: proto.TopicSelectionNames, Names: []string{"alpha"}}} {
		wantError(t, b.ask(s, c, 9, m), 9, proto.CodeInvalidRequest)
	}
}
