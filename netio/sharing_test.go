package netio

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func (g *guardedFixture) publish(entries ...access.Entry) {
	policy, _ := access.NewPolicy(entries)
	g.views.Publish(policyView{policy: policy})
}

// connectAs opens a connection as the named principal, and counts it toward the connection limits.
// If the limit has been reached, it is opened as an overflow connection (see overflow.go).
func (g *guardedFixture) connectAs(name string, limits *connectionLimits) *guardedSession {
	c, session, _ := g.connect(false)
	c.rawSocket = &socket{limits: limits}
	if limits.fullFor(limitKey{}) {
		c.rawSocket = &socket{limits: newConnectionLimits(1, 1), regularLimits: limits}
	}
	c.rawSocket.limits.acquire(limitKey{})
	c.login.transport.identity = &access.Identity{Name: name}
	c.checkAccess()
	return session
}

func TestFullBrokerSharesConnectionsByPrincipal(t *testing.T) {
	g, limits := newGuardedFixture(proto.AccessQuota{}), newConnectionLimits(6, 100)
	g.publish(access.Entry{Name: "token:admin", Roles: []string{access.RoleAdmin}})
	sessions := map[string][]*guardedSession{}
	connect := func(name string, count int) {
		for range count {
			sessions[name] = append(sessions[name], g.connectAs("token:"+name, limits))
			g.pass(0)
		}
	}
	expect := func(want string) {
		t.Helper()
		open := map[string]int{}
		for name, list := range sessions {
			for _, s := range list {
				if s.conn.Open() {
					open[name]++
				} else if s.ended != proto.CodeTooManyConnections {
					t.Errorf("a connection of %s ended with %v", name, s.ended)
				}
			}
		}
		if got := fmt.Sprint(open); got != want {
			t.Fatalf("open connections: %s, want %s", got, want)
		}
	}
	connect("greedy", 10)
	expect("map[greedy:6]")
	connect("b", 10)
	expect("map[b:3 greedy:3]")
	for _, name := range []string{"c", "d", "e", "f", "late"} {
		connect(name, 1)
	}
	expect("map[b:1 c:1 d:1 e:1 f:1 greedy:1]")
	if connect("admin", 1); !sessions["admin"][0].conn.Open() {
		t.Error("the administrator was refused when every principal had one connection")
	}
}

func TestIdleOverflowConnectionsAreClosedFirst(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	g.settings.OverflowMax = 2
	var sockets []*testSocket
	for i := range 4 {
		c, _, socket := g.connect(i == 0)
		c.addOverflow()
		sockets = append(sockets, socket)
	}
	if sockets[0].closed || !sockets[1].closed || sockets[2].closed {
		t.Error("want only the oldest unauthenticated connection closed")
	}
}

func TestDefaultQuota(t *testing.T) {
	g, limits := newGuardedFixture(proto.AccessQuota{}), newConnectionLimits(100, 100)
	g.publish(access.Entry{Name: access.Default, Quota: proto.AccessQuota{Connections: 1, Topics: 5}},
		access.Entry{Name: "token:own", Quota: proto.AccessQuota{Connections: 2}},
		access.Entry{Name: "token:admin", Roles: []string{access.RoleAdmin}})
	for name, want := range map[string]int{"token:other": 1, "token:own": 2, "token:admin": 3} {
		var open []*Conn
		for range 3 {
			if c := g.connectAs(name, limits).conn; c.Open() {
				open = append(open, c)
			}
		}
		r := mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{}}
		open[0].TrySubmit(0, &r)
		if _, limited := r.Body.(*mail.Limited); len(open) != want || limited != (want < 3) {
			t.Errorf("%s: %d connections, want %d; topics are limited: %v", name, len(open), want, limited)
		}
	}
}

func fits(c *Conn, bytes int) bool { return c.reactor.Memory.Requests.Fits(c.MemoryPrincipal(), bytes) }

func charge(c *Conn, r *memory.Reservation, bytes int) {
	c.reactor.Memory.Requests.Charge(r, c.MemoryPrincipal(), bytes)
}

func TestOnePrincipalCannotReserveAllMemory(t *testing.T) {
	g, limits := newGuardedFixture(proto.AccessQuota{}), newConnectionLimits(100, 100)
	g.Memory.Requests.Max = 100
	var held memory.Reservation
	charge(g.connectAs("token:a", limits).conn, &held, 75)
	same, other := g.connectAs("token:a", limits).conn, g.connectAs("token:b", limits).conn
	if fits(same, 1) || !fits(other, 25) || fits(other, 26) {
		t.Error("want the last quarter to be left for other principals")
	}
	if g.Memory.Requests.Release(&held); !fits(same, 75) {
		t.Error("the released memory is not available")
	}
}

func TestPrincipalsKeepAShareWhenThePoolIsEmpty(t *testing.T) {
	g, limits := newGuardedFixture(proto.AccessQuota{}), newConnectionLimits(100, 100)
	g.publish(access.Entry{Name: "token:admin", Roles: []string{access.RoleAdmin}})
	g.Memory = newBudgets(memory.NewPool(memory.Plan{Overdraft: 200}))
	g.Memory.Requests.Max = 100
	for i := range 4 {
		c := g.connectAs(fmt.Sprint("token:", i), limits).conn
		if !fits(c, 25) || i > 0 && fits(c, 26) {
			t.Fatalf("want a quarter of the budget for principal %d", i)
		}
		charge(c, new(memory.Reservation), 25)
	}
	late, admin := g.connectAs("token:late", limits).conn, g.connectAs("token:admin", limits).conn
	if fits(late, 1) || !fits(admin, 25) || fits(admin, 26) {
		t.Error("want only an administrator to get a quarter of a full budget")
	}
}

func TestThePrincipalWithTheMostUnreadResponsesRepaysThePool(t *testing.T) {
	r, clock, _ := testReactor(1)
	pool := memory.NewPool(memory.Plan{Pool: 4000})
	r.Memory = newBudgets(pool)
	stall := func(p *Principal) *testSocket {
		s := &testSocket{stuck: true}
		s.conn = r.Open(s, echo(""), Address{})
		s.conn.Receive(make([]byte, 1000))
		s.conn.Principal = p
		r.Flush()
		r.Turn()
		clock.now++
		return s
	}
	modest, greedy := *Anonymous, *Anonymous
	oldest, first, second := stall(&modest), stall(&greedy), stall(&greedy)
	requests := pool.Budget(memory.Slabs)
	requests.Set(1500)
	if r.Turn(); oldest.closed || !first.closed || second.closed {
		t.Errorf("closed: %v, %v, %v; want only the greedy principal's older connection",
			oldest.closed, first.closed, second.closed)
	}
}

func TestRequestsAndUnreadResponsesShareThePool(t *testing.T) {
	r, _, _ := testReactor(1)
	pool := memory.NewPool(memory.Plan{Pool: 4000})
	r.Memory = newBudgets(pool)
	stall := func() *testSocket {
		s := &testSocket{stuck: true}
		s.conn = r.Open(s, echo(""), Address{})
		s.conn.Receive(make([]byte, 2000))
		r.Flush()
		r.Turn()
		return s
	}
	first := stall()
	if !fits(first.conn, 1500) || fits(first.conn, 2001) {
		t.Fatal("want requests to get only what the unread response has left")
	}
	charge(first.conn, new(memory.Reservation), 1500)
	if second := stall(); first.closed == second.closed {
		t.Error("want one connection closed, because the request leaves room for one unread response")
	}
}

func TestOneConnectionsUnreadResponsesAreLimitedByThePool(t *testing.T) {
	r, _, _ := testReactor(1)
	r.settings.SendBufferMax = 8 << 20
	s := &testSocket{stuck: true}
	s.conn = r.Open(s, echo(""), Address{})
	s.conn.Send(append(s.conn.Buffer(), make([]byte, 1<<20)...))
	for free, want := range map[int]bool{32 << 20: false, 1 << 20: true} {
		if r.Memory = newBudgets(memory.NewPool(memory.Plan{Pool: free})); s.conn.TooMuchUnread() != want {
			t.Errorf("with 1 MiB unread and a pool of %d bytes, want requests rejected: %v", free, want)
		}
	}
}

func TestUnreadResponsesShareABudget(t *testing.T) {
	r, clock, _ := testReactor(1)
	r.Memory.Unsent.Max = 6000
	var sockets []*testSocket
	buffered := func() (bytes int) {
		for _, s := range sockets {
			if !s.closed {
				bytes += s.buffered
			}
		}
		return bytes
	}
	for range 20 {
		s := &testSocket{stuck: true}
		s.conn, sockets = r.Open(s, echo(""), Address{}), append(sockets, s)
		s.conn.Receive(make([]byte, 1000))
		r.Flush()
		clock.now++
		if buffered() > 7000 {
			t.Fatalf("%d bytes are unread, want at most twice the budget and one response", buffered())
		}
	}
	clock.now += unsentStallMax
	if r.Tick(); buffered() != 3000 || sockets[19].closed {
		t.Errorf("%d bytes are unread, want those of the 3 newest connections", buffered())
	}
}

func TestEndedLoginCanOnlyWaitForItsResponse(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{}, proto.RightConsume)
	c, session, socket := g.connect(true)
	c.BeginAccessChange()
	g.publish(access.Entry{Name: "token:a", Disabled: true, Roles: []string{access.RoleAdmin}})
	c.Receive([]byte("enable me again"))
	g.deliver(0, &mail.Response{Conn: c.ref, Batches: someBatches(10)})
	if g.pass(0); len(socket.sent) > 0 || c.May(proto.ResourceCluster, "", proto.RightSecure) {
		t.Errorf("the disabled principal has permissions, or was sent %q", socket.sent)
	}
	g.deliver(0, &mail.Response{Conn: c.ref})
	g.give(proto.AccessQuota{}) // some of its bytes are lost, so the connection cannot resume
	if g.pass(time.Second); string(socket.sent) != "!" || session.ended != proto.CodeLoginEnded {
		t.Errorf("got %q and %v, want the response and LOGIN_ENDED", socket.sent, session.ended)
	}
}

// sharedDeadLetterView has topics of any name, all with the dead-letter topic "dead". That of "payroll" was once "former".
type sharedDeadLetterView struct{ policyView }

func (sharedDeadLetterView) Level() core.Level { return core.LevelNewest }
func (sharedDeadLetterView) HoldsDeadLetters(name string) bool {
	return name == "dead" || name == "former"
}
func (sharedDeadLetterView) QueueGroups(func(*core.QueueGroup) bool) {}
func (sharedDeadLetterView) TopicByName(name string) *core.Topic {
	t := *testTopic
	t.Name, t.Config.Queue.DeadLetterTopic = name, "dead"
	if name == "former" {
		t.Config.FormerSources = "payroll"
	}
	return &t
}

func TestDeadLettersCannotNameOthersTopics(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	policy, _ := access.NewPolicy([]access.Entry{{Name: "token:a", Grants: []access.Grant{
		{Right: proto.RightProduce, Name: "written"}, {Right: proto.RightConsume, Name: "read"}}}})
	view := sharedDeadLetterView{policyView{policy: policy}}
	g.views.Publish(view)
	c, _, _ := g.connect(true)
	in := NewIngest(c)
	for _, test := range []struct {
		to, source string
		allowed    bool
	}{{"dead", "written", true}, {"dead", "read", true}, {"dead", "payroll", false},
		{"former", "payroll", false}, {"former", "other", true},
		{"mirror", "payroll", true}, {proto.ScheduleTopic("dead"), "payroll", false}} {
		for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecGzip} {
			var b proto.BatchBuilder
			b.Reset(codec)
			_ = b.Append(&proto.Record{Value: make([]byte, 200), Headers: []proto.Header{
				{Key: []byte(proto.HeaderTopic), Value: []byte(test.source)}}})
			batch, _ := b.Build()
			topic := view.TopicByName(test.to)
			for _, first := range []int{len(batch), 10} {
				e := in.Begin(&Destination{Topic: topic, Partition: &topic.Partitions[0]}, len(batch),
					batch[:first])
				if first < len(batch) {
					e = in.More(batch[first:])
				}
				if (e == nil) != test.allowed || e != nil && e.Code != proto.CodeNotAllowed {
					t.Errorf("%+v, %v, first %d bytes: got %v", test, codec, first, e)
				}
			}
		}
	}
}
