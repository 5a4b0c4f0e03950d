package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// fetchUnderWay returns a session with a FETCH in flight. The first chunk of the response is
// queued, because the socket accepts no more bytes.
func fetchUnderWay(t *testing.T) (*bench, *session, *testConn) {
	b := newBench(t, benchOptions{})
	s, c := b.connect()
	b.receive(s, proto.AppendFrame(nil, 10, fetch(0, 0)))
	c.room = 0
	b.receive(s, proto.AppendFrame(nil, 11, &proto.PingRequest{})) // its response blocks the socket
	batch := testBatch(t, 1, 10)
	batches := &mail.Batches{Slices: [][]byte{batch}, Bytes: len(batch)}
	b.links[0].Responses.Push(mail.Response{Kind: mail.ResponseFetch, Conn: s.conn.Ref(), ID: 10,
		More:    true,
		Batches: batches})
	b.reactor.Turn()
	c.sent = nil
	return b, s, c
}

// oneEnd checks that the request was finished exactly once, and that nothing was sent after that.
func oneEnd(t *testing.T, b *bench, c *testConn, code proto.Code) {
	t.Helper()
	c.room = -1
	c.take()
	for range 4 {
		b.reactor.Turn()
	}
	var about []frame
	for _, f := range frames(t, c.sent) {
		if f.header.RequestID == 10 {
			about = append(about, f)
		}
	}
	wantError(t, about, 10, code)
	if len(about) != 1 {
		t.Fatalf("the request has %d frames of answer, want the error alone", len(about))
	}
}

// An error ends a request, so its queued chunks are not sent after the error.
func TestFailedFetchEndsWithItsError(t *testing.T) {
	for name, kind := range map[string]mail.ResponseKind{"failed chunk": mail.ResponseFetch,
		"refusal": mail.ResponseError} {
		t.Run(name, func(t *testing.T) {
			b, s, c := fetchUnderWay(t)
			b.links[0].Responses.Push(mail.Response{Kind: kind, Conn: s.conn.Ref(), ID: 10,
				Err: &proto.Error{Code: proto.CodeStorageError}})
			b.reactor.Turn()
			oneEnd(t, b, c, proto.CodeStorageError)
		})
	}
}

// A shutdown rejects fetches that are in flight to shards, and drops the shards' later responses.
func TestDrainedFetchEndsOnce(t *testing.T) {
	for name, late := range map[string]mail.Response{
		"chunk":   {Kind: mail.ResponseFetch},
		"failure": {Kind: mail.ResponseFetch, Err: &proto.Error{Code: proto.CodeStorageError}},
		"refusal": {Kind: mail.ResponseError, Err: &proto.Error{Code: proto.CodeOffsetOutOfRange}},
	} {
		t.Run(name, func(t *testing.T) {
			b, s, c := fetchUnderWay(t)
			b.reactor.Drain()
			late.Conn, late.ID = s.conn.Ref(), 10
			b.links[0].Responses.Push(late)
			b.reactor.Turn()
			oneEnd(t, b, c, proto.CodeShuttingDown)
		})
	}
}
