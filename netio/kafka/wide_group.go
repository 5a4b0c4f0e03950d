package kafka

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles the large requests and responses of groups that read many topics. See ADR 17.

// descriptionCopies is a multiplier on the size of a description. It is built, filtered, encoded and then
// buffered for the socket.
const descriptionCopies = 4

// rebalanceBytesMax returns the limit on a JoinGroup or SyncGroup request.
func (r *reactor) rebalanceBytesMax() int {
	return min(max(r.ReservationMax()/(2*bodyCopies), core.GroupRecordBytesMax), adminBytesMax)
}

// withFewItems wraps the handler of JoinGroup or SyncGroup. These may be larger than other requests only
// because they have few items, which must be checked before package kmsg allocates them.
func withFewItems(serve func(*session, *exchange)) func(*session, *exchange) {
	return func(s *session, x *exchange) {
		if x.truncated {
			w := writer{b: x.body[:skipToItems(x).at], flexible: x.flexible}
			w.length(0)
			w.tags()
			x.body = w.b
		}
		if len(x.body) > requestBytesMax && !hasFewItems(x) {
			s.end("malformed request", nil)
			return
		}
		serve(s, x)
	}
}

// skipToItems returns a reader at the protocols of a JoinGroup, or the assignments of a SyncGroup.
func skipToItems(x *exchange) reader {
	r := reader{b: x.body}
	skipTexts := func(sinceVersions ...int16) {
		for _, since := range sinceVersions {
			if x.version >= since {
				r.text(x.flexible, math.MaxInt16)
			}
		}
	}
	skipTexts(0) // group
	r.i32()      // generation or session timeout
	if x.api == apiSyncGroup {
		skipTexts(0, 3, 5, 5) // member, instance, protocol type, protocol
	} else {
		if x.version >= 1 {
			r.i32() // rebalance timeout
		}
		skipTexts(0, 5, 0) // member, instance, protocol type
	}
	return r
}

func hasFewItems(x *exchange) bool {
	r := skipToItems(x)
	hasTags := func() bool { return x.flexible && r.uvarint() != 0 } // no supported version defines any
	items := r.length(x.flexible, 4)
	if items > core.GroupMembersMax {
		return false
	}
	for range items {
		r.text(x.flexible, math.MaxInt16)
		if r.take(max(0, r.length(x.flexible, 4))); hasTags() {
			return false
		}
	}
	if x.version >= 8 {
		r.text(x.flexible, math.MaxInt16) // the reason for a join
	}
	return !hasTags() && !r.short && !r.bad
}

// expandDescription replaces a mail.WideDescription with the description that it stands for. If there is
// no memory for the members' subscriptions, it leaves them out, because tools mostly need the assignments.
func (s *session) expandDescription(a *mail.Response) *proto.Error {
	wide, ok := a.Body.(*mail.WideDescription)
	if !ok {
		return nil
	}
	if s.ended || s.responseTooLarge() {
		return netio.ErrOverloaded
	}
	x := *s.exchanges.Front()
	fits := s.reactor.HasRoomToSend(descriptionCopies*(x.responseBytes+wide.SubscriptionBytes) + s.reactor.Reserved())
	if a.Body = wide.Build(fits); fits {
		x.responseBytes += wide.SubscriptionBytes
	}
	return nil
}

// joinStream writes a mail.WideJoin as fast as the client reads it. A rebalance therefore never depends on
// memory for the whole response.
type joinStream struct {
	session  *session
	header   header
	members  []kmsg.JoinGroupResponseMember
	metadata []mail.LazyBytes
	next     int // index in members
}

// streamJoin responds to the oldest exchange.
func (s *session) streamJoin(wide *mail.WideJoin) {
	x, response := *s.exchanges.Front(), *wide.Response.(*kmsg.JoinGroupResponse)
	c := &joinStream{session: s, header: x.header, members: response.Members, metadata: wide.Metadata}
	response.Version, response.Members = x.version, nil

	rest, size := writer{flexible: x.flexible}, 0
	rest.length(0)
	rest.tags()
	w := writer{flexible: x.flexible}
	w.begin(x.header)
	w.b = response.AppendTo(w.b)
	w.b = w.b[:len(w.b)-len(rest.b)] // the members are the last field
	w.length(len(c.members))
	for i := range c.members {
		rest.b = rest.b[:0]
		c.writeMember(&rest, i, false)
		size += len(rest.b) + c.metadata[i].Len()
	}
	binary.BigEndian.PutUint32(w.b, uint32(len(w.b)-4+size))
	s.conn.SendRecords(append(s.conn.Head(), w.b...), netio.Records{})
	s.call, x.join = c, nil
	c.resume()
}

func (c *joinStream) writeMember(w *writer, i int, withMetadata bool) {
	m := &c.members[i]
	switch w.text(m.MemberID); {
	case c.header.version < 5:
	case m.InstanceID == nil:
		w.null()
	default:
		w.text(*m.InstanceID)
	}
	if w.length(c.metadata[i].Len()); withMetadata {
		w.b = c.metadata[i].AppendTo(w.b)
	}
	if w.tags(); i == len(c.members)-1 {
		w.tags() // of the response
	}
}

func (c *joinStream) resume() {
	s := c.session
	for ; c.next < len(c.members); c.next++ {
		if s.conn.Congested() || s.conn.AwaitDrain() {
			return
		}
		w := writer{b: s.conn.Head(), flexible: c.header.flexible}
		c.writeMember(&w, c.next, true)
		s.conn.SendRecords(w.b, netio.Records{})
	}
	s.call = nil
	s.finishExchange()
}

func (*joinStream) handleResponse(core.ShardID, int, *mail.Response) {}

func (*joinStream) drop() {}
