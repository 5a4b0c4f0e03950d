package native

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func settleAcks(member string, ranges int64) *proto.SettleRequest {
	m := &proto.SettleRequest{Group: "emails", MemberID: member, TopicID: topicA}
	for i := range ranges {
		m.Ranges = append(m.Ranges, proto.SettledRange{BaseOffset: i, NextOffset: i + 1, Attempt: 1})
	}
	return m
}

func TestAcksAllocateNothing(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, c := b.connect()
	sizes := []int64{1, 1, 3, 140}
	var requests []byte
	for i, ranges := range sizes {
		requests = proto.AppendFrame(requests, uint64(100+i), settleAcks(strings.Repeat("w", 40+i), ranges))
	}
	link, buffered := b.links[0], make([]byte, 0, 1<<16)
	if n := testing.AllocsPerRun(500, func() {
		c.sent, c.buffered, c.slices = c.sent[:0], buffered, c.slices[:0]
		b.receive(s, requests)
		for q, ok := link.Requests.Pop(); ok; q, ok = link.Requests.Pop() {
			q.Body.(*mail.Settle).Response.Ranges[0].Settled++
			link.Responses.Push(mail.Response{Kind: mail.ResponseSettle, Conn: q.Conn, ID: q.ID, Body: q.Body})
		}
		b.reactor.Turn()
	}); n != 0 {
		t.Errorf("%v allocations per round of SETTLE, want 0", n)
	}
	for i, ranges := range sizes {
		got := decode(t, frames(t, c.sent)[i:i+1], &proto.SettleResponse{}).Ranges
		if len(got) != int(ranges) || got[0].Settled != 1 {
			t.Errorf("response %d is %+v, want %d results, with 1 job in the first", i, got, ranges)
		}
	}
}

// A shard continues to work on a request that has timed out or whose connection has closed.
func TestSettleBodyIsNotReusedUnlessReturned(t *testing.T) {
	b := newBench(t, benchOptions{})
	link, bodies := b.links[0], map[*mail.Settle]int{}
	for i := range 6 {
		s, _ := b.connect()
		m := settleAcks("worker", 1)
		m.Ranges[0].Attempt = uint32(i)
		b.receive(s, proto.AppendFrame(nil, 100, m))
		q, _ := link.Requests.Pop()
		bodies[q.Body.(*mail.Settle)] = i
		if e := proto.CodeOverloaded.Errorf("failed"); i%2 == 0 {
			link.Responses.Push(mail.Response{Kind: mail.ResponseError, Conn: q.Conn, ID: q.ID, Err: e})
		} else {
			s.end(0, e)
		}
		b.run()
	}
	if len(bodies) != 6 {
		t.Errorf("6 requests used %d bodies, want one each", len(bodies))
	}
	for body, attempt := range bodies {
		if body.Member != "worker" || int(body.Ranges[0].Attempt) != attempt {
			t.Errorf("the body of request %d changed to %+v", attempt, body)
		}
	}
}

func TestKnownNamesDoNotChangeHowSettleIsDecoded(t *testing.T) {
	m := settleAcks("worker", 2)
	m.Ranges[1].Reason, m.Ranges[1].FencingToken = "later", 7
	valid := m.AppendTo(nil)
	var used settleDecoder
	for i := range valid {
		for _, value := range []byte{valid[i], 0, 1, 'x', 0xff} {
			changed := m.AppendTo(nil)
			changed[i] = value
			for _, p := range [][]byte{changed, changed, valid[:i]} {
				want, wantErr := new(settleDecoder).decode(p)
				if got, e := used.decode(p); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(e, wantErr) {
					t.Fatalf("%x decodes to %+v, %v; want %+v, %v", p, got, e, want, wantErr)
				}
			}
		}
	}
}

func TestSettleReuseIsBounded(t *testing.T) {
	var decoder settleDecoder
	var lists settleBodies
	for i := range 2 * settleNamesMax {
		m, e := decoder.decode(settleAcks(strconv.Itoa(i), 3).AppendTo(nil))
		if e != nil {
			t.Fatal(e)
		}
		lists.put(new(settleBodies).get(&m))
	}
	if names, bodies := len(decoder.names), len(lists[2]); names > settleNamesMax || bodies != core.SettleRangesMax/4 {
		t.Errorf("kept %d names and %d bodies, want at most %d and exactly %d", names, bodies, settleNamesMax, core.SettleRangesMax/4)
	}
	nack, transactional := settleAcks("worker", 3), settleAcks("worker", 3)
	nack.Ranges[2].Outcome, transactional.Transaction = proto.SettlementNack, &proto.TransactionRef{}
	for i, m := range []*proto.SettleRequest{nack, transactional, settleAcks("worker", core.SettleRangesMax)} {
		if lists.get(m).Response != nil {
			t.Errorf("request %d got a reusable body, want a new one", i)
		}
	}
}
