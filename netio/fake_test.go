package netio

import (
	"bytes"
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// testClock is advanced manually.
type testClock struct{ now int64 }

func (c *testClock) Now() int64       { return c.now }
func (c *testClock) Monotonic() int64 { return c.now }

// testSocket records what is written to it, and accepts bytes up to its capacity.
type testSocket struct {
	sent     []byte
	buffered int
	stuck    bool // takes nothing
	forgets  bool // keeps nothing of what was sent
	inKernel int
	closed   bool
	conn     *Conn
}

func (s *testSocket) Write(p []byte) error { return s.Writev([][]byte{p}) }

func (s *testSocket) Writev(ps [][]byte) error {
	if s.closed {
		return net.ErrClosed
	}
	for _, p := range ps {
		if !s.forgets {
			s.sent = append(s.sent, p...)
		}
		if s.stuck {
			s.buffered += len(p)
		}
	}
	return nil
}

func (s *testSocket) Buffered() int    { return s.buffered }
func (s *testSocket) Undelivered() int { return s.inKernel }
func (s *testSocket) Remote() string   { return "test" }
func (s *testSocket) Close() {
	s.closed = true
	s.conn.OnClose()
}

// testSlabs counts the slabs in use.
type testSlabs struct{ out int }

func (a *testSlabs) Get(n int) *core.Slab {
	a.out++
	return core.NewSlab(make([]byte, n+64), a).Issue()
}
func (a *testSlabs) Put(*core.Slab)       { a.out-- }
func (a *testSlabs) Discard(s *core.Slab) { s.Release() }

type noKicks struct{}

func (noKicks) Kick() {}

// testView has one topic of two partitions, 16 and 17.
type testView struct{ core.View }

func (testView) Level() core.Level { return core.LevelNewest }

var testTopic = &core.Topic{ID: core.TopicID{1}, Name: "orders",
	Config:     core.TopicConfig{MessageBytesMax: 1 << 20},
	Partitions: []core.TopicPartition{{ID: 16, Leader: 1}, {ID: 17, Leader: 1}}}

// testReactor has a clock, one link for each shard, and no sessions yet.
func testReactor(shards int) (*Reactor, *testClock, []*mail.Link) {
	clock, views := &testClock{now: 1e9}, &mail.Views{}
	views.Publish(testView{})
	var links []*mail.Link
	for range shards {
		links = append(links, &mail.Link{Requests: ring.NewSPSC[mail.Request](64),
			Responses: ring.NewSPSC[mail.Response](64), Shard: noKicks{}, Reactor: noKicks{},
			Arena: &testSlabs{}})
	}
	return NewReactor(ReactorOptions{Clock: clock, Views: views, Links: links,
		Settings: Settings{NodeID: 1, SendBufferMax: 1000, SlowReaderTimeout: 30e9,
			BatchRecordsMax: 100}}), clock, links
}

// echo is a protocol that echoes its input, prefixed with its name. A question mark makes it send a
// request to a shard.
type echo string

func (e echo) Open(c *Conn) Session { return &echoSession{name: string(e), conn: c} }

type echoSession struct {
	name string
	conn *Conn
	busy bool
	lost int
}

func (s *echoSession) say(b []byte) {
	s.conn.Send(append(append(s.conn.Buffer(), s.name...), b...))
}

func (s *echoSession) Receive(b []byte) {
	if bytes.Equal(b, []byte("?")) {
		s.busy = s.conn.TrySubmit(0, &mail.Request{Kind: mail.RequestDescribe})
		return
	}
	s.say(b)
}

func (s *echoSession) HandleResponse(shard core.ShardID, a *mail.Response) {
	s.busy = false
	if a.Batches == nil {
		s.say([]byte("!"))
		return
	}
	s.conn.SendRecords(append(s.conn.Head(), s.name...), Records{Shard: shard, Batches: a.Batches,
		Request: a.ID})
}

func (s *echoSession) Tick() {
	if _, slow := s.conn.Slow(); slow {
		s.say([]byte("slow"))
	}
	if s.conn.reactor.Phase() == Closing {
		s.say([]byte("bye"))
		s.conn.End()
	}
}
func (s *echoSession) Resume()    {}
func (s *echoSession) Busy() bool { return s.busy }
func (s *echoSession) OnClose()   { s.lost++ }

// testBatch returns a batch with the given number and size of records.
func testBatch(t *testing.T, records, bytesEach int) []byte {
	t.Helper()
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	for range records {
		if err := b.Append(&proto.Record{Timestamp: 1_700_000_000_000,
			Value: make([]byte, bytesEach)}); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Clone(batch)
}
