package link

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// testConn records the bytes written to it.
type testConn struct {
	written  []byte
	buffered int
	closed   bool
	broken   *Session // if set, the next write reports the connection lost to this session
}

func (c *testConn) Write(p []byte) error {
	c.written = append(c.written, p...)
	c.breaks()
	return nil
}

func (c *testConn) breaks() {
	if s := c.broken; s != nil {
		c.broken = nil
		s.Lost()
	}
}

func (c *testConn) Writev(ps [][]byte) error {
	defer c.breaks()
	for _, p := range ps {
		c.written = append(c.written, p...)
	}
	return nil
}
func (c *testConn) Buffered() int  { return c.buffered }
func (c *testConn) Remote() string { return "test" }
func (c *testConn) Close()         { c.closed = true; c.breaks() }

// testOwner records the callbacks that it receives.
type testOwner struct {
	opened, pings int
	memory        []byte // reused when large enough
	noMemory      bool
	batches       []uint64
	frames        []byte
	messages      []string
	acked         []uint64
	closed        []error
	cost          int
}

func (o *testOwner) Opened(*Session)        { o.opened++ }
func (o *testOwner) Pinged(*Session, *Ping) { o.pings++ }
func (o *testOwner) Allocate(_ *Session, _ core.ShardID, head, body int) []byte {
	if o.noMemory {
		return nil
	}
	if head+body > len(o.memory) {
		o.memory = make([]byte, head+body)
	}
	return o.memory[:head+body]
}
func (o *testOwner) Batch(_ *Session, b *Batch) {
	o.batches, o.frames, o.cost = append(o.batches, b.Sequence), append(o.frames[:0], b.Frames...),
		b.Cost
}
func (o *testOwner) Message(_ *Session, m *Message) {
	o.messages, o.cost = append(o.messages, string(m.Body)), m.Cost
}
func (o *testOwner) Acked(_ *Session, a *Ack) {
	for i := range a.Sequences.Len() {
		o.acked = append(o.acked, a.Sequences.At(i))
	}
}
func (o *testOwner) Closed(_ *Session, err error) { o.closed = append(o.closed, err) }

func stranger(core.NodeID) (Registration, bool) { return Registration{}, false }

func testSelf(node core.NodeID) *Self {
	return &Self{Hello: Hello{Cluster: ClusterID{7}, Node: node,
		DirectoryID: DirectoryID{byte(node)}, Start: 1, Shards: 2,
		Credit: 64 << 10}, Registered: stranger}
}

// pair holds both ends of a connection. Its move method delivers pending bytes to the other end.
type pair struct {
	proved  core.NodeID // the node ID in the certificate that end 1 saw
	self    [2]*Self
	conn    [2]*testConn
	owner   [2]*testOwner
	session [2]*Session
	link    core.ShardID
}

// newPair connects node 1, which dials, and node 2.
func newPair(change func(p *pair)) *pair {
	p := &pair{self: [2]*Self{testSelf(1), testSelf(2)}, conn: [2]*testConn{{}, {}},
		owner: [2]*testOwner{{}, {}}}
	if change != nil {
		change(p)
	}
	p.session[0] = p.self[0].Dial(p.conn[0], p.owner[0], p.link, 2)
	p.session[1] = p.self[1].Accept(p.conn[1], p.owner[1])
	p.session[1].SetCertNode(p.proved)
	p.move()
	return p
}

func control(p *pair) { p.link = Control }

func (p *pair) move() {
	for len(p.conn[0].written)+len(p.conn[1].written) > 0 {
		for i := range 2 {
			b := p.conn[i].written
			p.conn[i].written = nil
			p.session[1-i].Receive(b)
			p.session[1-i].Flush()
		}
	}
}

func (p *pair) tick(now int64) {
	for _, s := range p.session {
		s.Tick(now)
	}
}

func TestHelloBothWays(t *testing.T) {
	p := newPair(control)
	for i, s := range p.session {
		if !s.Open() || p.owner[i].opened != 1 || s.Peer().Node != core.NodeID(2-i) || !s.IsHeartbeat() {
			t.Errorf("end %d: open %v, told %d times, peer %+v", i, s.Open(), p.owner[i].opened,
				s.Peer())
		}
	}
}

func TestHandshakeRejections(t *testing.T) {
	withTokens := func(known core.StartToken, history ...core.StartToken) func(*pair) {
		return func(p *pair) {
			p.self[0].Hello.History = &core.History{Tokens: history}
			p.self[1].Registered = func(core.NodeID) (Registration, bool) {
				return Registration{DirectoryID: DirectoryID{1}, Start: 1, Token: known}, true
			}
		}
	}
	registered := func(incarnation DirectoryID, start uint64) func(core.NodeID) (Registration,
		bool) {
		return func(core.NodeID) (Registration, bool) {
			return Registration{DirectoryID: incarnation, Start: start}, true
		}
	}
	for _, c := range []struct {
		name   string
		change func(p *pair)
		reason Reason // 0 if the handshake succeeds
		words  string
	}{
		{"same cluster", nil, 0, ""},
		{"first start", func(p *pair) { p.self[0].Hello.Cluster = ClusterID{} }, 0, ""},
		{"both first", func(p *pair) {
			p.self[0].Hello.Cluster,
				p.self[1].Hello.Cluster = ClusterID{}, ClusterID{}
		}, 0, ""},
		{"other cluster", func(p *pair) { p.self[0].Hello.Cluster = ClusterID{8} }, ReasonCluster,
			"belongs to cluster 08000"},
		{"registered", func(p *pair) { p.self[1].Registered = registered(DirectoryID{1}, 1) }, 0,
			""},
		{"other incarnation", func(p *pair) {
			p.self[1].Registered = registered(DirectoryID{9},
				1)
		}, ReasonDirectoryID, "is registered with 09"},
		{"older start", func(p *pair) { p.self[1].Registered = registered(DirectoryID{1}, 2) },
			ReasonOldCopy, "node 1 is an old copy"},
		{"older start of the one that is dialed",
			func(p *pair) { p.self[0].Registered = registered(DirectoryID{2}, 2) }, ReasonOldCopy,
			"an old copy"},
		{"newer start", func(p *pair) {
			p.self[1].Registered,
				p.self[0].Hello.Start = registered(DirectoryID{1}, 2), 3
		}, 0, ""},
		{"a copy that lacks the registered token", withTokens(core.StartToken{Start: 1, Value: 7},
			core.StartToken{Start: 1, Value: 8}), ReasonOldCopy, "node 1 is an old copy"},
		{"a restart", withTokens(core.StartToken{Start: 1, Value: 7},
			core.StartToken{Start: 1, Value: 7}, core.StartToken{Start: 2, Value: 8}), 0, ""},
		{"a token that was renewed since the HELLO",
			withTokens(core.StartToken{Start: 1, Value: 7, Renewals: 3},
				core.StartToken{Start: 1, Value: 7}), 0, ""},
		{"joining under another name", func(p *pair) {
			p.self[0].Hello.Cluster, p.self[0].Hello.Name = ClusterID{}, "staging"
		}, ReasonCluster, `node 1 has cluster.name "staging"`},
		{"joining under the same name", func(p *pair) {
			p.self[0].Hello.Cluster, p.self[0].Hello.Name, p.self[1].Hello.Name = ClusterID{}, "a", "a"
		}, 0, ""},
		{"a member that was given a name", func(p *pair) { p.self[0].Hello.Name = "a" }, 0, ""},
		{"a stranger with the same ID", func(p *pair) {
			p.self[0].Hello.Cluster, p.self[0].Hello.Node = ClusterID{8}, 2
		}, ReasonCluster, "belongs to cluster 08000"},
		{"levels meet", func(p *pair) {
			p.self[0].Hello.Levels,
				p.self[1].Hello.Levels = Levels{1, 2}, Levels{2, 3}
		}, 0, ""},
		{"no common level", func(p *pair) {
			p.self[0].Hello.Levels,
				p.self[1].Hello.Levels = Levels{3, 4}, Levels{1, 2}
		}, ReasonLevels, "levels 3 to 4"},
		{"no common level, other way", func(p *pair) {
			p.self[0].Hello.Levels,
				p.self[1].Hello.Levels = Levels{1, 2}, Levels{3, 4}
		}, ReasonLevels, "levels 1 to 2"},
		{"itself", func(p *pair) { p.self[1] = p.self[0] }, ReasonSelf, "connected to itself"},
		{"two of one number", func(p *pair) { p.self[0].Hello.Node = 2 }, ReasonDuplicateID,
			"two nodes have the ID 2"},
		{"its own certificate", func(p *pair) { p.proved = 1 }, 0, ""},
		{"another's certificate", func(p *pair) { p.proved = 3 }, ReasonNode,
			"node 1 presented the certificate of node 3"},
		{"another node than dialed", func(p *pair) { p.self[1].Hello.Node = 5 }, ReasonNode,
			"node 5 responded at the address of node 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(c.change)
			for i := range 2 {
				if open := p.session[i].Open(); open != (c.reason == 0) ||
					p.conn[i].closed == open {
					t.Errorf("end %d: open %v", i, open)
				}
				if c.reason == 0 {
					continue
				}
				var why *Rejection
				if len(p.owner[i].closed) != 1 || !errors.As(p.owner[i].closed[0], &why) ||
					why.Reason != c.reason || !strings.Contains(why.Text, c.words) {
					t.Errorf("end %d was told %v", i, p.owner[i].closed)
				}
			}
		})
	}
}

// A batch arrives intact and is acked, however its bytes are split across reads.
func TestFragmentedBatch(t *testing.T) {
	for piece := 1; piece < 120; piece += 7 {
		p := newPair(nil)
		sequence, ok := p.session[0].SendBatch(1, testEntries,
			[][]byte{[]byte("ab"), []byte("cde")})
		if !ok || sequence != 1 {
			t.Fatal(sequence, ok)
		}
		if !p.session[0].SendMessage(0, 1, 3, nil) {
			t.Fatal("an empty message is not sent")
		}
		for b := range slices.Chunk(p.conn[0].written, piece) {
			if room := p.session[1].ReadBuffer(); len(room) >= len(b) {
				p.session[1].Receive(room[:copy(room, b)]) // as read from the socket
			} else {
				p.session[1].Receive(b)
			}
		}
		p.conn[0].written = nil
		if o := p.owner[1]; len(o.batches) != 1 || string(o.frames) != "abcde" ||
			len(o.messages) != 1 {
			t.Fatalf("in pieces of %d: %+v", piece, o)
		}
		p.session[1].Ack(1, HeaderBytes+batchHeadBytes+2*EntryBytes+5)
		p.session[1].Flush()
		p.move()
		if !slices.Equal(p.owner[0].acked, []uint64{1}) {
			t.Errorf("acked are %v", p.owner[0].acked)
		}
	}
}

// A message that rejects an entry must arrive before the batch's ack, or the sender would count the
// entry as stored.
func TestMessageArrivesBeforeALaterAck(t *testing.T) {
	p := newPair(nil)
	sequence, _ := p.session[0].SendBatch(0, testEntries[1:], nil)
	p.move()
	p.session[1].SendMessage(0, 0, 1, []byte("no"))
	p.session[1].Ack(sequence, p.owner[1].cost)
	p.session[1].Flush()
	var came []Kind
	for b := p.conn[1].written; len(b) > 0; {
		h, err := DecodeHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		came, b = append(came, h.Kind), b[h.FrameBytes():]
	}
	if !slices.Equal(came, []Kind{KindMessage, KindAck}) {
		t.Errorf("frames of the kinds %d come, want a message and an ack", came)
	}
}

// A node that returns no credit is sent only as many bytes as it granted. Messages still get
// through for a while after batches are blocked.
func TestCreditLimitsSending(t *testing.T) {
	p := newPair(nil)
	granted := int(p.self[1].Hello.Credit)
	frame := make([]byte, 1000)
	entry := []Entry{{Partition: 20, Bytes: 1000}}
	batches := 0
	for {
		if _, ok := p.session[0].SendBatch(0, entry, [][]byte{frame}); !ok {
			break
		}
		batches++
	}
	if sent := len(p.conn[0].written); sent > granted-granted/smallShare ||
		sent < granted-granted/smallShare-1100 {
		t.Errorf("%d bytes of batches went out, %d are granted", sent, granted)
	}
	if !p.session[0].SendMessage(0, 0, 1, frame) {
		t.Error("batches have taken the credit of messages")
	}
	for p.session[0].SendMessage(0, 0, 1, frame) {
	}
	if sent := len(p.conn[0].written); sent > granted {
		t.Errorf("%d bytes went out, %d are granted", sent, granted)
	}
	p.move()
	if len(p.owner[1].closed) > 0 {
		t.Fatal(p.owner[1].closed)
	}
	// Credit is returned in whatever order the batches finish, even for those that are not acked.
	cost := HeaderBytes + batchHeadBytes + EntryBytes + 1000
	for sequence := batches; sequence > 0; sequence-- {
		p.session[1].Ack(uint64(sequence), cost)
	}
	for range p.owner[1].messages {
		p.session[1].Release(0, HeaderBytes+messageHeadBytes+1000)
	}
	p.session[1].Flush()
	p.move()
	if len(p.owner[0].acked) != batches || p.session[0].credit[0].InFlight() != 0 {
		t.Errorf("%d of %d acked, %d bytes under way", len(p.owner[0].acked), batches,
			p.session[0].credit[0].InFlight())
	}
	// A frame larger than the whole credit may be sent while small frames are in flight. It then
	// blocks any further sends.
	p.session[0].SendMessage(0, 0, 1, frame)
	large := make([]byte, 2*granted)
	if !p.session[0].SendMessage(0, 0, 1, large) || p.session[0].SendMessage(0, 0, 1, nil) {
		t.Error("a large message does not go alone")
	}
	if p.move(); len(p.owner[1].closed) > 0 {
		t.Error(p.owner[1].closed)
	}
}

// Shards that respond on a connection dialed by another node each get a part of its credit, and
// credit is returned to the shard that used it.
func TestShardsRespondWithTheirOwnCredit(t *testing.T) {
	p := newPair(func(p *pair) { p.self[1].Hello.Shards = 4 })
	response := make([]byte, 1000)
	fill := func(from core.ShardID) (sent int) {
		for p.session[1].SendMessage(from, 0, 1, response) {
			sent++
		}
		return sent
	}
	part := int(p.self[0].Hello.Credit) / 4 / (HeaderBytes + messageHeadBytes + len(response))
	for from := range core.ShardID(4) {
		if sent := fill(from); sent != part {
			t.Errorf("shard %d sends %d answers, its part of the credit is %d", from, sent, part)
		}
	}
	p.move()
	p.session[0].Release(2, p.owner[0].cost)
	p.session[0].Flush()
	p.move()
	if fill(1) != 0 || fill(2) != 1 || len(p.owner[0].closed)+len(p.owner[1].closed) > 0 {
		t.Errorf("the credit of one shard went to another; closed are %v %v", p.owner[0].closed,
			p.owner[1].closed)
	}
	// Only the dialing side may send batches.
	p.session[0].Receive(AppendBatch(nil, 1, 0, testEntries[1:], 0))
	if len(p.owner[0].closed) != 1 {
		t.Error("a batch is taken from the wrong side")
	}
}

func TestReturnedCreditIsCumulative(t *testing.T) {
	c := NewCredit(100)
	if !c.Take(60) || c.Take(60) || !c.Return(10) || !c.Take(50) || c.InFlight() != 100 {
		t.Fatalf("%+v", c)
	}
	if c.Return(9) || c.Return(111) || !c.Return(10) || !c.Return(110) || c.InFlight() != 0 {
		t.Errorf("%+v", c)
	}
}

// A peer that exceeds its credit or sends invalid frames gets a REFUSE and is disconnected.
func TestBadPeers(t *testing.T) {
	batch := func(sequence uint64, n int) []byte {
		return append(AppendBatch(nil, sequence, 0, []Entry{{Bytes: uint32(n)}}, n),
			make([]byte, n)...)
	}
	corrupt := func(b []byte, at int) []byte { b[at]++; return b }
	for _, c := range []struct {
		name  string
		bytes []byte
		words string
	}{
		{"no credit", slices.Concat(batch(1, 60<<10), batch(2, 10<<10)), "exceeded its flow-control window"},
		{"unknown kind", []byte("GET / HTTP/1.1\r\n\r\n"), "kind 47.32"},
		{"second HELLO", AppendHello(nil, &testHello), "unexpected HELLO"},
		{"no such shard", append(AppendBatch(nil, 1, 2, []Entry{{Bytes: 1}}, 1), 0),
			"for shard 2, but this node has 2 shards"},
		{"ack from who ships", AppendAck(nil, 0, nil), "unexpected ACK"},
		{"credit never given", AppendRelease(nil, 0, 1), "1 bytes returned, 0 sent"},
		{"no such shard to release", AppendRelease(nil, 2, 0), "RELEASE for shard 2 (this node has 2 shards)"},
		{"message of another shard", AppendMessage(nil, &Message{From: Address{Shard: 1}}),
			"MESSAGE from shard 1 arrived on the link of shard 0"},
		{"half a node", finish(append(AppendPing(nil, &Ping{}), 1, 2, 3), 0, KindPing, 0),
			"ends inside an item"},
		{"damaged message", corrupt(append(AppendMessage(nil, &Message{Body: []byte("hello")}),
			"hello"...), 25), "checksum mismatch in the body"},
		{"entries that do not add up",
			append(finish(slices.Clone(AppendBatch(nil, 1, 0, []Entry{{Bytes: 1}}, 1)), 0,
				KindBatch, 2), 0, 0), "entries add up to 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(nil)
			p.session[1].Receive(c.bytes)
			o := p.owner[1]
			var why *Rejection
			if len(o.closed) != 1 || !errors.As(o.closed[0], &why) ||
				why.Reason != ReasonProtocol || !strings.Contains(why.Text, c.words) {
				t.Fatalf("closed for %v", o.closed)
			}
			p.move()
			if len(p.owner[0].closed) != 1 || !errors.As(p.owner[0].closed[0], &why) ||
				!why.Remote || !strings.Contains(why.Text, c.words) {
				t.Errorf("the other side was told %v", p.owner[0].closed)
			}
			p.session[1].Receive(batch(1, 1))
			p.session[1].Lost()
			if len(o.closed) != 1 || len(o.batches) > 1 {
				t.Error("a closed session goes on")
			}
		})
	}
}

func TestBadAcks(t *testing.T) {
	for _, c := range []struct {
		name  string
		bytes []byte
		words string
	}{
		{"batch never sent", AppendAck(nil, 0, []uint64{2}), "ACK for batch 2"},
		{"batch without a number", AppendAck(nil, 0, []uint64{0}), "ACK for batch 0"},
		{"credit never given", AppendAck(nil, 1000, nil), "1000 bytes returned"},
		{"half a sequence", finish(append(AppendAck(nil, 0, nil), 1, 2, 3), 0, KindAck, 0),
			"ends inside an item"},
		{"release from who answers", AppendRelease(nil, 0, 0), "unexpected RELEASE"},
	} {
		p := newPair(nil)
		p.session[0].SendBatch(0, testEntries[1:], nil)
		p.session[0].Receive(c.bytes)
		if closed := p.owner[0].closed; len(closed) != 1 ||
			!strings.Contains(closed[0].Error(), c.words) {
			t.Errorf("%s: closed for %v", c.name, closed)
		}
	}
}

// Before the handshake, a peer cannot make the session buffer more than a HELLO frame.
func TestUnknownPeers(t *testing.T) {
	for _, b := range [][]byte{
		AppendPing(nil, &Ping{}), AppendBatch(nil, 1, 0, testEntries, 5)[:HeaderBytes],
		{0xff, 0xff, 0xff, 0xff, 1, 0, 0, 60, 0, 0, 0, 0},
	} {
		conn, owner := &testConn{}, &testOwner{}
		testSelf(2).Accept(conn, owner).Receive(b)
		if !conn.closed || len(owner.closed) != 1 {
			t.Errorf("%x is listened to", b)
		}
	}
}

// The owner is notified exactly once if the connection is lost during a write or a close.
func TestConnectionLossDuringAWriteIsReportedOnce(t *testing.T) {
	for name, do := range map[string]func(p *pair) (reported error){
		"batch": func(p *pair) error {
			if _, ok := p.session[0].SendBatch(0, testEntries[1:], nil); ok {
				t.Error("a batch is sent on a lost connection")
			}
			return ErrLost
		},
		"message": func(p *pair) error {
			if p.session[0].SendMessage(0, 0, 1, nil) {
				t.Error("a message is sent on a lost connection")
			}
			return ErrLost
		},
		"refusal": func(p *pair) error {
			p.session[0].Close(&Rejection{Reason: ReasonMemory})
			return ErrLost
		},
		"close": func(p *pair) error {
			why := &Rejection{Reason: ReasonMemory}
			p.session[0].end(why) // nothing is left to write
			return why
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(nil)
			p.conn[0].broken = p.session[0]
			reported := do(p)
			p.session[0].Lost()
			if got := p.owner[0].closed; len(got) != 1 || got[0] != reported {
				t.Errorf("closed is told as %v, want %v once", got, reported)
			}
		})
	}
}

func TestOutOfMemoryClosesTheConnection(t *testing.T) {
	p := newPair(nil)
	p.owner[1].noMemory = true
	p.session[0].SendMessage(0, 0, 1, []byte("x"))
	p.move()
	var why *Rejection
	if len(p.owner[0].closed) != 1 || !errors.As(p.owner[0].closed[0], &why) ||
		why.Reason != ReasonMemory {
		t.Error(p.owner[0].closed)
	}
}

// The heartbeat connection is pinged every second tick and closed after HeartbeatTimeout of
// silence. Other connections use longer intervals.
func TestPingsAndSilence(t *testing.T) {
	for _, c := range []struct {
		name      string
		change    func(*pair)
		pings     int // in ten seconds
		silentFor time.Duration
	}{
		{"pulse", control, 50, HeartbeatTimeout},
		{"a shard's", nil, 10, IdleTimeout},
		{"the higher node's", func(p *pair) { p.link, p.self[0].Hello.Node = Control, 3 }, 10, IdleTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(c.change)
			now := int64(1e9)
			p.tick(now)
			for i := range 100 {
				now += int64(PingInterval) + int64(i%3-1)*5e6 // add jitter
				p.tick(now)
				p.move()
			}
			for i, o := range p.owner {
				if o.pings < c.pings-1 || o.pings > c.pings+1 || len(o.closed) > 0 {
					t.Errorf("end %d: %d pings in ten seconds, closed %v", i, o.pings, o.closed)
				}
			}
			// After this process was suspended for a minute, it must read the peer's pending data
			// before it times out the connection.
			p.session[0].Tick(now)
			now += 60e9
			p.session[0].Tick(now)
			if !p.session[0].Open() {
				t.Fatal("closed after a pause of our own")
			}
			p.session[1].Tick(now)
			p.move()
			p.session[0].Tick(now)
			for began := now; p.session[0].Open(); {
				if now += int64(PingInterval); now-began > int64(c.silentFor) {
					t.Fatalf("still open after a silence of %v", time.Duration(now-began))
				}
				p.session[0].Tick(now)
				if !p.session[0].Open() && now-began < int64(c.silentFor-2*tickLateMax) {
					t.Errorf("closed after a silence of %v", time.Duration(now-began))
				}
			}
		})
	}
}

// Pings do not pile up while the peer is not reading, and resume when it reads again.
func TestPingsDoNotPileUp(t *testing.T) {
	p := newPair(control)
	now := int64(1e9)
	pings := func(buffered int) int {
		p.conn[0].buffered, p.conn[0].written = buffered, nil
		for range 3 * heartbeatPingTicks {
			now += int64(PingInterval)
			p.session[0].Tick(now)
		}
		return len(p.conn[0].written) / len(AppendPing(nil, &Ping{}))
	}
	if waiting, later := pings(1), pings(0); waiting != 1 || later != 3 {
		t.Errorf("%d pings wait, %d come later", waiting, later)
	}
}

func TestSteadyStateAllocatesNothing(t *testing.T) {
	p := newPair(nil)
	frames := [][]byte{bytes.Repeat([]byte{1}, 3000), bytes.Repeat([]byte{2}, 2000)}
	entries := []Entry{{Partition: 17, Bytes: 3000}, {Partition: 18, Bytes: 2000}}
	now := int64(1e9)
	turn := func() {
		now += int64(PingInterval)
		p.owner[0].acked, p.owner[1].batches, p.owner[1].messages = p.owner[0].acked[:0],
			p.owner[1].batches[:0], p.owner[1].messages[:0]
		sequence, ok := p.session[0].SendBatch(1, entries, frames)
		if !ok {
			t.Fatal("no credit")
		}
		p.session[0].Tick(now)
		p.session[1].Receive(p.conn[0].written)
		p.session[1].Ack(sequence, p.owner[1].cost)
		p.session[1].Tick(now)
		p.session[0].Receive(p.conn[1].written)
		p.conn[0].written, p.conn[1].written = p.conn[0].written[:0], p.conn[1].written[:0]
		if len(p.owner[0].acked) != 1 {
			t.Fatal("not acked")
		}
	}
	turn()
	if n := testing.AllocsPerRun(100, turn); n != 0 {
		t.Errorf("a batch and its ack allocate %v times", n)
	}
}
