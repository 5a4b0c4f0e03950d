package netio

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// One reactor serves sessions of several protocols, and each gets only its own input and responses.
func TestSeveralKindsOfSessions(t *testing.T) {
	r, _, links := testReactor(1)
	var sockets []*testSocket
	for _, kind := range []echo{"a", "b"} {
		s := &testSocket{}
		s.conn = r.Open(s, kind, Address{})
		s.conn.Receive([]byte("1"))
		s.conn.Receive([]byte("?"))
		sockets = append(sockets, s)
	}
	r.Flush()
	if r.Drained() {
		t.Error("drained with requests under way")
	}
	for i := range sockets {
		q, ok := links[0].Requests.Pop()
		if !ok || q.Conn != sockets[i].conn.Ref() {
			t.Fatalf("question %d: %+v", i, q)
		}
		links[0].Responses.Push(mail.Response{Kind: mail.ResponseDescribe, Conn: q.Conn})
	}
	r.Turn()
	if a, b := string(sockets[0].sent), string(sockets[1].sent); a != "a1a!" || b != "b1b!" {
		t.Errorf("sent %q and %q", a, b)
	}
	if !r.Drained() {
		t.Error("not drained with everything answered")
	}
	r.SendShutdown()
	if a := string(sockets[0].sent); a != "a1a!abye" {
		t.Errorf("at the end %q was sent", a)
	}
	sockets[0].conn.Receive([]byte("2")) // nobody listens any more
	if r.Flush(); string(sockets[0].sent) != "a1a!abye" {
		t.Error("a connection that ends is still served")
	}
}

// A client that does not read gets an error and is disconnected, whatever its session does.
func TestSlowClientsAreDisconnected(t *testing.T) {
	r, clock, links := testReactor(1)
	s := &testSocket{stuck: true}
	s.conn = r.Open(s, echo("a"), Address{})
	s.conn.Receive(make([]byte, 500))
	r.Flush()
	links[0].Responses.Push(mail.Response{Conn: s.conn.Ref(),
		Batches: &mail.Batches{Slices: [][]byte{make([]byte, 600)}, Bytes: 600}})
	r.Turn()
	if !s.conn.Full() || len(s.sent) != 501 {
		t.Fatalf("%d bytes were written to a socket that takes none", len(s.sent))
	}
	clock.now += 30e9
	r.Tick()
	if s.conn.Open() || string(s.sent[501:]) != "aslow" {
		t.Errorf("after the time %q was sent", s.sent[501:])
	}
	if q, ok := links[0].Requests.Pop(); !ok || q.Kind != mail.RequestReturn {
		t.Error("the records that waited did not go back")
	}
}

// resumeCounter is a session that counts the calls to Resume.
type resumeCounter struct {
	echoSession
	resumes int
}

func (s *resumeCounter) Open(c *Conn) Session { s.conn = c; return s }
func (s *resumeCounter) Resume()              { s.resumes++ }

func TestCongestedSessionResumesIfOneWriteSendsEverything(t *testing.T) {
	r, _, _ := testReactor(1)
	session, s := &resumeCounter{}, &testSocket{}
	s.conn = r.Open(s, session, Address{})
	batch := make([]byte, r.settings.SendBufferMax+1)
	s.conn.SendRecords(s.conn.Head(), Records{Batches: &mail.Batches{Slices: [][]byte{batch}, Bytes: len(batch)}})
	if !s.conn.Congested() {
		t.Fatal("a batch larger than the send buffer does not congest the connection")
	}
	r.Flush()
	r.Turn()
	r.Turn()
	if len(s.sent) != len(batch) || session.resumes != 1 {
		t.Errorf("sent %d bytes and resumed %d times, want %d and 1", len(s.sent), session.resumes, len(batch))
	}
}

func TestClientThatDrainsTheKernelsBufferIsNotDisconnected(t *testing.T) {
	r, clock, _ := testReactor(1)
	s := &testSocket{stuck: true, inKernel: 4 << 20}
	s.conn = r.Open(s, echo("a"), Address{})
	s.conn.Receive(make([]byte, 500))
	r.Flush()
	wait := func(seconds, bytesPerSecond int) {
		for range seconds {
			clock.now += 1e9
			s.inKernel -= bytesPerSecond
			r.Tick()
		}
	}
	if wait(60, 20<<10); !s.conn.Open() {
		t.Fatal("a client that reads was disconnected")
	}
	if wait(31, 0); s.conn.Open() {
		t.Error("a client that has stopped reading is still connected")
	}
}

// A client is not treated as slow for the time that the broker process was suspended. That is true
// even if a socket event is handled before the tick that detects the suspension.
func TestBrokerPausesDoNotDisconnectSlowClients(t *testing.T) {
	r, clock, _ := testReactor(1)
	s := &testSocket{stuck: true}
	s.conn = r.Open(s, echo("a"), Address{})
	s.conn.Receive(make([]byte, 500))
	r.Flush()
	clock.now += 60e9
	s.conn.Receive([]byte("1"))
	r.Flush()
	r.RecordSuspend(60e9)
	r.Tick()
	if !s.conn.Open() {
		t.Errorf("ended after a pause: %q", s.sent[501:])
	}
	clock.now += 30e9
	if r.Tick(); s.conn.Open() {
		t.Error("still open after the time")
	}
}

// Withdrawing a response does not affect other responses, or pushes with the same ID.
func TestWithdrawnResponseDoesNotAffectOthers(t *testing.T) {
	r, _, links := testReactor(1)
	s := &testSocket{buffered: 1} // nothing with records is written now
	s.conn = r.Open(s, echo("a"), Address{})
	for i, text := range []string{"one", "two", "three", "four"} {
		s.conn.SendRecords(append(s.conn.Head(), byte('1'+i)), Records{
			Batches: &mail.Batches{Slices: [][]byte{[]byte(text)}, Bytes: len(text)},
			Request: uint64(i % 3), Push: i == 3})
	}
	r.Flush()
	s.conn.Withdraw(1)
	s.conn.Withdraw(0)
	s.buffered = 0
	r.Turn()
	if string(s.sent) != "3three4four" {
		t.Errorf("sent %q", s.sent)
	}
	returned := 0
	for q, ok := links[0].Requests.Pop(); ok; q, ok = links[0].Requests.Pop() {
		for b := q.Batches; b != nil; b = b.Next {
			returned++
		}
	}
	if returned != 4 {
		t.Errorf("%d of 4 answers went back", returned)
	}
}

// A frame's head (the bytes before its record batches) is written immediately before those batches,
// however queuing and flushing are interleaved.
func TestFrameHeadsStayWithTheirRecords(t *testing.T) {
	r, _, _ := testReactor(1)
	s := &testSocket{}
	s.conn = r.Open(s, echo("a"), Address{})
	r.settings.SendBufferMax = 1 << 30
	var want []byte
	large := make([]byte, core.ResponseChunkBytesMax) // one for each write
	for i := range 2000 {
		for range 1 + i%2 { // more than are written, then as many
			head := fmt.Sprintf("<%d>", len(want))
			want = append(want, head...)
			bytes := 1
			if i < 20 {
				bytes = len(large)
			}
			want = append(want, large[:bytes]...)
			s.conn.SendRecords(append(s.conn.Head(), head...), Records{
				Batches: &mail.Batches{Slices: [][]byte{large[:bytes]}, Bytes: bytes}})
		}
		r.Flush()
	}
	for len(s.sent) < len(want) && s.conn.out.records.Len() > 0 {
		r.Turn()
	}
	if !bytes.Equal(s.sent, want) {
		t.Errorf("%d bytes were sent, want %d, or others", len(s.sent), len(want))
	}
}

// The memory for frame heads (the bytes before the record batches) is freed once they are sent,
// even if the connection's output queue is never empty.
func TestFrameHeadsAreFreedOnABusyConnection(t *testing.T) {
	r, _, _ := testReactor(1)
	s := &testSocket{forgets: true}
	s.conn = r.Open(s, echo("a"), Address{})
	large := make([]byte, core.ResponseChunkBytesMax)
	for i := range 5000 {
		for range 1 + max(0, 1-i) { // two at first: one always waits
			s.conn.SendRecords(append(s.conn.Head(), "head"...), Records{
				Batches: &mail.Batches{Slices: [][]byte{large}, Bytes: len(large)}})
		}
		r.Flush()
	}
	if n := cap(s.conn.out.heads); s.conn.out.records.Len() != 1 || n > 4<<10 {
		t.Errorf("%d answers wait, with %d bytes for heads", s.conn.out.records.Len(), n)
	}
}

// A one-byte key stands in for TLS. The layer between socket and session sees all bytes.
type secretStream struct {
	*testSocket
	key byte
}

func (s secretStream) turn(p []byte) []byte {
	out := make([]byte, len(p))
	for i := range p {
		out[i] = p[i] ^ s.key
	}
	return out
}

func (s secretStream) Write(p []byte) error { return s.testSocket.Write(s.turn(p)) }
func (s secretStream) CloseWrite()          {}

func (s secretStream) received(b []byte) { s.conn.Receive(s.turn(b)) }

func TestStreamBetweenSocketAndSession(t *testing.T) {
	r, _, _ := testReactor(1)
	s := secretStream{&testSocket{}, 0x55}
	var between stream = s
	s.conn = r.Open(between, echo("a"), Address{})
	between.received(s.turn([]byte("hello")))
	r.Flush()
	if got := string(s.turn(s.sent)); got != "ahello" {
		t.Errorf("sent %q", got)
	}
}

func TestOnlyStalledHoldersAreDisconnectedWhenReadersWaitForMemory(t *testing.T) {
	for _, test := range []struct {
		name                    string
		records                 Records
		seconds, bytesPerSecond int
		wantOpen                bool
	}{
		{"stalled", Records{Batches: someBatches(100)}, 6, 0, false},
		{"briefly stalled", Records{Batches: someBatches(100)}, 4, 0, true},
		{"slow", Records{Batches: someBatches(100)}, 60, 1000, true},
		{"stalled without batches", Records{}, 20, 0, true},
		{"stalled with another shard's batches", Records{Shard: 1, Batches: someBatches(100)}, 20, 0, true},
	} {
		r, clock, links := testReactor(2)
		s := &testSocket{stuck: true, buffered: 500, inKernel: 4 << 20}
		s.conn = r.Open(s, echo("a"), Address{})
		s.conn.SendRecords(s.conn.Head(), test.records)
		r.Flush()
		links[0].ReadersWaiting.Store(true)
		for range test.seconds {
			clock.now += 1e9
			s.inKernel -= test.bytesPerSecond
			r.Tick()
		}
		q, _ := links[0].Requests.Pop()
		if kept := q.Kind != mail.RequestReturn; s.conn.Open() != test.wantOpen || kept != test.wantOpen {
			t.Errorf("%s: open %v and batches kept %v, want %v", test.name, s.conn.Open(), kept, test.wantOpen)
		}
	}
}

// recordingSocket adds its writes to a list that it shares with other sockets.
type recordingSocket struct {
	testSocket
	writes *[]string
}

func (s *recordingSocket) Write(p []byte) error {
	*s.writes = append(*s.writes, string(p))
	return nil
}

func TestFramesThatNobodyWaitsForAreWrittenLast(t *testing.T) {
	r, _, _ := testReactor(1)
	var writes []string
	for _, frames := range []string{"aa", "bB", "Cc", "D"} { // clients wait for the capital letters
		c := r.Open(&recordingSocket{writes: &writes}, echo(""), Address{})
		for _, frame := range []byte(frames) {
			if frame >= 'a' {
				c.SendLast(append(c.Buffer(), frame))
			} else {
				c.Send(append(c.Buffer(), frame))
			}
		}
	}
	r.Flush()
	if got, want := fmt.Sprint(writes), "[bB Cc D aa]"; got != want {
		t.Errorf("the writes were %s, want %s", got, want)
	}
}
