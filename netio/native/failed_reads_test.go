package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAFailedReadIsReportedUntilTheConnectionReads(t *testing.T) {
	subscribeAt := func(offset int64) proto.Message {
		return &proto.SubscribeRequest{Add: []proto.SubscribePartition{subscribe(0, offset, 1)}, CreditBytes: 1 << 20}
	}
	fetchAt := func(offset int64) proto.Message { return fetch(0, offset) }
	for _, read := range []func(int64) proto.Message{subscribeAt, fetchAt} {
		b := newBench(t, benchOptions{})
		s, c := b.connect()
		b.ask(s, c, 5, produce(0, testBatch(t, 1, 10)))
		b.ask(s, c, 6, read(-5))
		other, otherConn := b.connect()
		b.ask(other, otherConn, 6, read(0))
		if got := b.reactor.FailedReads(); len(got) != 1 || got[0].Client != "test" || got[0].Code != proto.CodeInvalidRequest {
			t.Errorf("%T: got %+v, want one failure", read(0), got)
		}
		b.ask(s, c, 7, read(0))
		if got := b.reactor.FailedReads(); len(got) != 0 {
			t.Errorf("%T: got %+v after a successful read, want none", read(0), got)
		}
	}
}

func TestFailedReadsAreBoundedAndEndWithTheirConnection(t *testing.T) {
	b := newBench(t, benchOptions{})
	var sockets []*testConn
	for range 130 {
		s, c := b.connect()
		b.ask(s, c, 5, fetch(0, -5))
		sockets = append(sockets, c)
	}
	sockets[0].Close()
	b.run()
	if got := len(b.reactor.FailedReads()); got != 127 {
		t.Errorf("got %d failures, want the first 128 without the closed one", got)
	}
}

func TestAClientThatIsSentToAnotherNodeDoesNotCountAsStopped(t *testing.T) {
	for _, c := range []struct {
		codes   []proto.Code
		stopped bool
	}{
		{[]proto.Code{proto.CodePartitionUnavailable}, false},
		{[]proto.Code{proto.CodeStorageError, proto.CodeNotLeader}, false},
		{[]proto.Code{proto.CodeStorageError, proto.CodeNotLeader, proto.CodeNotAllowed}, true},
	} {
		b := newBench(t, benchOptions{})
		s, _ := b.connect()
		for _, code := range c.codes {
			s.readFailed(topicA, &proto.Error{Code: code})
		}
		b.clock.now.Add(100e6)
		b.reactor.Tick()
		if got := b.reactor.FailedReads(); len(got) != 1 || (got[0].Duration > 0) != c.stopped {
			t.Errorf("after %v, got %+v, want a duration: %t", c.codes, got, c.stopped)
		}
	}
}
