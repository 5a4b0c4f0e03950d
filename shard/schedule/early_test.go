package schedule_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func (n *node) deliverEarly(key string, due int64) mail.Request {
	return n.command(&proto.CancelScheduledRequest{
		Deliver: &proto.EarlyDelivery{Message: proto.ScheduledMatch{Value: []byte(key)}, DueMs: due}})
}

func TestAnEarlyDeliveryTakesOnlyItsMessage(t *testing.T) {
	n := newNode(t, 4<<10, 1)
	later := proto.Attributes{DeliverAt: n.now() + time.Hour.Milliseconds()}
	for i := range 200 { // most of them end up in runs
		n.schedule(record(fmt.Sprint(i), fmt.Sprint(i), later))
	}
	n.schedule(record("7", "twin", later))
	delivered := func(key string, due int64) bool {
		return n.must(n.deliverEarly(key, due)).(*proto.CancelScheduledResponse).Delivered
	}
	got := []bool{delivered("3", later.DeliverAt+1), delivered("3", later.DeliverAt),
		delivered("3", later.DeliverAt), delivered("199", later.DeliverAt), delivered("none", later.DeliverAt)}
	if want := []bool{false, true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("the responses are %v, want %v", got, want)
	}
	shardtest.WantCode(t, n.One(n.deliverEarly("7", later.DeliverAt)).Err, proto.CodeInvalidRequest)
	if got := n.delivered(); !slices.Equal(got, []string{"3", "199"}) {
		t.Errorf("delivered %v, want 3 and 199", got)
	}
	n.schedule(record("3", "newer", later))
	n.pass(2 * time.Hour)
	if got := n.delivered(); len(got) != 202 || len(slices.Compact(slices.Sorted(slices.Values(got)))) != 202 {
		t.Errorf("delivered %v, want each of the 202 messages once", got)
	}
}

func TestAnEarlyDeliveryHappensOnceThroughACrash(t *testing.T) {
	var early, onTime int
	for turns := range 12 {
		n := newNode(t, 4<<10, 1)
		due := n.now() + time.Hour.Milliseconds()
		n.schedule(record("k", "v", proto.Attributes{DeliverAt: due}))
		n.Send(new(n.deliverEarly("k", due)))
		for range turns * turns {
			n.Turn()
		}
		acknowledged := len(n.Responses()) > 0
		n.crash(uint64(turns), time.Second)
		n.pass(time.Second)
		if len(n.delivered()) > 0 {
			early++
		} else if onTime++; acknowledged {
			t.Errorf("a crash after %d turns undid an acknowledged delivery", turns*turns)
		}
		n.pass(2 * time.Hour)
		if got := n.delivered(); len(got) != 1 {
			t.Errorf("after a crash at turn %d, the message was delivered %d times", turns*turns, len(got))
		}
	}
	if early == 0 || onTime == 0 {
		t.Errorf("%d messages were early and %d on time, want crashes on both sides of the commit", early, onTime)
	}
}

func TestTheDueTimeIdentifiesAMessageWithoutAUniqueKey(t *testing.T) {
	for _, key := range []string{"shared", ""} {
		n := newNode(t, 4<<10, 1)
		due := n.now() + time.Hour.Milliseconds()
		for i := range int64(200) {
			n.schedule(record(key, fmt.Sprint(i), proto.Attributes{DeliverAt: due + i}))
		}
		n.schedule(record("", "named", proto.Attributes{DeliverAt: due + 50, ID: []byte("id")}))
		for _, i := range []int64{50, 50, 199} {
			n.must(n.deliverEarly(key, due+i))
		}
		n.crash(1, time.Second)
		n.pass(time.Minute)
		same(t, "delivered early", n.delivered(), []string{"50", "199"})
		n.pass(2 * time.Hour)
		if got := n.delivered(); len(got) != 201 || len(slices.Compact(slices.Sorted(slices.Values(got)))) != 201 {
			t.Errorf("delivered %v, want each of the 201 messages once", got)
		}
	}
}

func TestCancelingOneMessageReportsWhetherItWasInTime(t *testing.T) {
	for _, key := range []string{"shared", ""} {
		n := newNode(t, 4<<10, 1)
		due := n.now() + time.Hour.Milliseconds()
		for i := range int64(4) {
			n.schedule(record(key, fmt.Sprint(i), proto.Attributes{DeliverAt: due + i*time.Hour.Milliseconds()}))
		}
		canceled := func(i int64) bool {
			one := &proto.EarlyDelivery{Message: proto.ScheduledMatch{Value: []byte(key)}, DueMs: due + i*time.Hour.Milliseconds()}
			return n.must(n.command(&proto.CancelScheduledRequest{One: one})).(*proto.CancelScheduledResponse).Canceled
		}
		n.pass(90 * time.Minute)
		if got, want := []bool{canceled(0), canceled(2), canceled(2)}, []bool{false, true, false}; !slices.Equal(got, want) {
			t.Errorf("key %q: the responses are %v, want %v", key, got, want)
		}
		n.crash(1, time.Second)
		n.pass(4 * time.Hour)
		same(t, "delivered", n.delivered(), []string{"0", "1", "3"})
	}
}
