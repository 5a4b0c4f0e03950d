package netio

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// guardedFixture is a reactor that requires authentication, with one principal.
type guardedFixture struct {
	*Reactor
	clock   *testClock
	audited int
}

type policyView struct {
	core.View
	policy *access.Policy
}

func (v policyView) Access() *access.Policy       { return v.policy }
func (policyView) TopicByName(string) *core.Topic { return nil }

type guardedSession struct {
	echoSession
	ended proto.Code
	rooms int
}

func (s *guardedSession) Open(c *Conn) Session      { s.conn = c; return s }
func (s *guardedSession) EndLogin(why *proto.Error) { s.ended = why.Code }
func (s *guardedSession) Resume()                   { s.rooms++ }

func newGuardedFixture(quota proto.AccessQuota, permissions ...proto.Right) *guardedFixture {
	g := new(guardedFixture)
	g.Reactor, g.clock, _ = testReactor(1)
	g.settings.UnauthenticatedMax, g.settings.SendBufferMax = 4, 1<<20
	g.auth.Security = &Security{Audit: g, Timeout: 10 * time.Second, Logins: login.New(
		&core.Config{Security: core.SecurityConfig{Login: core.LoginRequired}}, nil, nil)}
	g.give(quota, permissions...)
	return g
}

func (g *guardedFixture) Record(core.AuditEvent) { g.audited++ }

// give replaces the principal's quota and its permissions on all topics.
func (g *guardedFixture) give(quota proto.AccessQuota, permissions ...proto.Right) {
	e := access.Entry{Name: "token:a", Quota: quota}
	for _, permission := range permissions {
		e.Grants = append(e.Grants, access.Grant{Right: permission, Prefix: true})
	}
	policy, _ := access.NewPolicy([]access.Entry{e})
	g.views.Publish(policyView{policy: policy})
}

func (g *guardedFixture) connect(loggedIn bool) (*Conn, *guardedSession, *testSocket) {
	socket, session := new(testSocket), new(guardedSession)
	if socket.conn = g.Open(socket, session, Address{}); loggedIn {
		socket.conn.login.transport.identity = &access.Identity{Name: "token:a"}
		socket.conn.checkAccess()
	}
	return socket.conn, session, socket
}

func (g *guardedFixture) pass(d time.Duration) {
	g.clock.now += int64(d)
	g.Tick()
}

func someBatches(bytes int) *mail.Batches {
	return &mail.Batches{Slices: [][]byte{make([]byte, bytes)}, Bytes: bytes}
}

func TestRevocationTakesOneTick(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{}, proto.RightConsume, proto.RightProduce)
	idle, idleSession, _ := g.connect(true)
	busy, _, socket := g.connect(true)
	writer, _, _ := g.connect(true)
	idle.AllowTopic(testTopic, proto.RightConsume)
	busy.AllowTopic(testTopic, proto.RightConsume)
	writer.AllowTopic(testTopic, proto.RightProduce)

	g.give(proto.AccessQuota{}, proto.RightConsume)
	if writer.Receive(nil); writer.AllowTopic(testTopic, proto.RightProduce) == nil {
		t.Error("the next request is judged by the old rights")
	}
	if g.pass(0); !idle.Open() {
		t.Error("a reader is closed although it may read")
	}
	g.give(proto.AccessQuota{})
	g.deliver(0, &mail.Response{Conn: busy.ref, Batches: someBatches(10)})
	if g.pass(0); idleSession.ended != proto.CodeLoginEnded || len(socket.sent) > 0 ||
		!writer.Open() {
		t.Errorf("idle: %v; busy got %d bytes; writer open: %v", idleSession.ended,
			len(socket.sent),
			writer.Open())
	}
}

func TestAnExpiredLoginStaysConnectedWhileItsAccessChangeIsPending(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	responded, _, _ := g.connect(true)
	pending, _, _ := g.connect(true)
	for _, c := range []*Conn{responded, pending} {
		c.login.identity.Expires = g.Wall().Add(2 * ownChangeGrace) // the change is slow
		c.BeginAccessChange()
	}
	g.pass(2 * ownChangeGrace)
	if g.pass(ownChangeGrace / 2); !responded.Open() || !pending.Open() {
		t.Fatal("a connection was closed while it waited for the response to its change")
	}
	responded.EndAccessChange()
	pending.BeginAccessChange() // its login has ended, so this gains no time
	if g.pass(0); responded.Open() {
		t.Error("an ended login stayed open after its response")
	}
	if g.pass(ownChangeGrace / 2); pending.Open() {
		t.Error("an ended login stayed open after the grace period")
	}
}

func TestFailedLoginIsRetriableOnAStaleNode(t *testing.T) {
	for _, stale := range []string{"", "it cannot reach a controller"} {
		g := newGuardedFixture(proto.AccessQuota{})
		g.views.SetStale(stale)
		c, session, _ := g.connect(false)
		var got proto.Code
		for range loginFailuresMax {
			c.login.exchange = g.auth.Logins.Begin(proto.MechanismSCRAM)
			c.finishStep(nil, nil, errors.New("unknown user"), func(s LoginStep) { got = s.Err.Code })
		}
		if got.Retriable() != (stale != "") || session.ended != got {
			t.Errorf("stale %q: the logins fail with %v, and the connection ends with %v", stale, got,
				session.ended)
		}
	}
}

func TestSessionWithoutAPermissionCheckGetsNoResponse(t *testing.T) {
	g, socket := newGuardedFixture(proto.AccessQuota{}), new(testSocket)
	c := g.Open(socket, echo(""), Address{})
	c.Receive([]byte("hello"))
	if g.Flush(); c.Open() || len(socket.sent) > 0 {
		t.Errorf("it has answered %q", socket.sent)
	}
}

func TestUnauthenticatedConnectionsAreBounded(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	known, _, _ := g.connect(true)
	_, oldest, _ := g.connect(false)
	_, silent, _ := g.connect(false)
	c, talker, _ := g.connect(false)
	c.Receive(make([]byte, unauthenticatedBytesMax+1))
	g.connect(false)
	g.connect(false)
	if g.pass(10 * time.Second); !known.Open() || oldest.ended != proto.CodeTooManyConnections ||
		silent.ended != proto.CodeConnectionIdle || talker.ended != proto.CodeUnauthenticated {
		t.Error(known.Open(), oldest.ended, silent.ended, talker.ended)
	}
}

func TestHandshakesAreEvictedByAddress(t *testing.T) {
	h := newHandshakes(&Security{Timeout: time.Hour}, handshakesMax, nil)
	defer h.stop()
	crowd := netip.MustParsePrefix("192.0.2.1/32")
	lone, first := h.begin(limitKey{}), h.begin(crowd)
	for range 5000 {
		h.begin(crowd)
	}
	if err := handshakeError(first.ctx.Err()); err != errHandshakeDropped {
		t.Errorf("a dropped handshake is logged as %q", err)
	}
	if h.count != handshakesMax || lone.ctx.Err() != nil || first.ctx.Err() == nil {
		t.Error(h.count, lone.ctx.Err(), first.ctx.Err())
	}
}

func TestQuotas(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{ProduceBytes: 1000, FetchBytes: 1000, Connections: 1})
	c, session, socket := g.connect(true)
	if _, second, _ := g.connect(true); second.ended != proto.CodeTooManyConnections {
		t.Error("a second connection:", second.ended)
	}

	c.chargeProduce(3000)
	g.deliver(0, &mail.Response{Conn: c.ref, Kind: mail.ResponseProduce})
	for _, want := range []string{"", "!"} {
		if g.pass(time.Second); string(socket.sent) != want {
			t.Errorf("%q is acknowledged, want %q", socket.sent, want)
		}
	}
	c.SendRecords(c.Head(), Records{Batches: someBatches(3000)})
	for rooms, full := range []bool{true, false} {
		if g.pass(time.Second); c.Full() != full || session.rooms != rooms {
			t.Errorf("full: %v, told of room %d times", c.Full(), session.rooms)
		}
	}

	c.chargeProduce(7000)
	socket.Close()
	c, _, socket = g.connect(true)
	in, batch := NewIngest(c), testBatch(t, 1, 1)
	if e := in.Begin(&Destination{Topic: testTopic, Partition: &testTopic.Partitions[0]},
		len(batch),
		batch); e != ErrQuota {
		t.Error("a new connection has no debt:", e)
	}
	g.deliver(0, &mail.Response{Conn: c.ref, Kind: mail.ResponseProduce})
	if g.Drain(); string(socket.sent) != "!" {
		t.Error("a shutdown waits for a quota")
	}
}

func TestAGroupsQuotaAppliesToEachMember(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	setQuota := func(q proto.AccessQuota) {
		policy, _ := access.NewPolicy([]access.Entry{{Name: "group:shop", Quota: q}})
		g.views.Publish(policyView{policy: policy})
		g.pass(time.Second)
	}
	connect := func(name string) (*Conn, proto.Code) {
		c, session, _ := g.connect(false)
		c.login.transport.identity = &access.Identity{Name: name, Groups: []string{"group:shop"}}
		c.checkAccess()
		return c, session.ended
	}
	setQuota(proto.AccessQuota{Connections: 1})
	first, _ := connect("token:a")
	if _, ended := connect("token:a"); ended != proto.CodeTooManyConnections {
		t.Errorf("a member's second connection: got %v, want %v", ended, proto.CodeTooManyConnections)
	}
	if _, ended := connect("token:b"); ended != proto.CodeNone {
		t.Errorf("another member's first connection ended with %v", ended)
	}
	setQuota(proto.AccessQuota{FetchBytes: 2048})
	if got := first.FetchQuota(); got != 2048 {
		t.Errorf("after a change, an open connection has the fetch quota %d, want 2048", got)
	}
}

func TestPermissionCheckAllocatesNothing(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{}, proto.RightProduce)
	c, _, _ := g.connect(true)
	n := testing.AllocsPerRun(100, func() { c.AllowTopic(testTopic, proto.RightProduce) })
	if n != 0 || g.audited != 2 {
		t.Errorf("%v objects; %d lines for a login and a first use", n, g.audited)
	}
}

func BenchmarkAllowTopic(b *testing.B) {
	for _, count := range []int{1, 1024} {
		b.Run(fmt.Sprint(count, " topics"), func(b *testing.B) {
			c, _, _ := newGuardedFixture(proto.AccessQuota{}, proto.RightProduce).connect(true)
			topics := make([]core.Topic, count)
			for i := range topics {
				topics[i].Partitions = []core.TopicPartition{{ID: core.PartitionID(i)}}
			}
			for i := 0; b.Loop(); i++ {
				c.AllowTopic(&topics[i&(count-1)], proto.RightProduce)
			}
		})
	}
}
