package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

// accessBench is a bench whose ACLs can be replaced.
type accessBench struct {
	*bench
	base *access.Policy // without ACLs
}

func newAccessBench(t *testing.T) *accessBench {
	b := newAdminBench(t)
	return &accessBench{b, b.view.policy}
}

// newRevokedBench has a client that has read the topic orders, lost every permission on it, and reconnected.
func newRevokedBench(t *testing.T) *accessBench {
	b := newAccessBench(t)
	b.setACLs("allow User:admin all on topic:orders")
	ask(b.bench, produce(9, -1, testBatch(t, "a"), 0), &kmsg.ProduceResponse{})
	if got := b.fetchByID(); got != codeNone {
		t.Fatalf("the first fetch got error %d", got)
	}
	if b.setACLs(); b.socket.conn.Open() {
		t.Fatal("the revocation did not close the connection")
	}
	b.reconnect()
	return b
}

func (b *accessBench) setACLs(texts ...string) {
	b.view = &testView{topics: b.view.topics, policy: b.base.WithACLs(accesstest.ACLs(texts...))}
	b.views.Publish(b.view)
	b.reactor.Reactor.Tick()
}

func (b *accessBench) reconnect() {
	b.open()
	b.loginAsAdmin()
}

func (b *accessBench) fetchByID() code {
	return code(ask(b.bench, fetchFrom(13, 0, 0), &kmsg.FetchResponse{}).Topics[0].Partitions[0].ErrorCode)
}

func TestAConsumerThatLosesEveryPermissionIsToldWhy(t *testing.T) {
	b := newRevokedBench(t)
	if got := b.fetchByID(); got != codeTopicNotAllowed {
		t.Errorf("got error %d, want TOPIC_AUTHORIZATION_FAILED", got)
	}
	failures := b.reactor.FailedReads()
	if len(failures) == 0 {
		t.Error("the broker reports no failed read")
	}
	for _, f := range failures {
		if f.Code != proto.CodeNotAllowed || f.Topic != "orders" || f.Principal != "user:admin" {
			t.Errorf("got %+v, want NOT_ALLOWED for orders", f)
		}
	}
}

func TestAFetchByIDDoesNotRevealWhetherAHiddenTopicExists(t *testing.T) {
	for want, b := range map[code]*accessBench{codeTopicNotAllowed: newRevokedBench(t), codeUnknownTopicID: newAccessBench(t)} {
		existing := b.fetchByID()
		b.view = &testView{}
		b.setACLs()
		if deleted := b.fetchByID(); existing != want || deleted != want {
			t.Errorf("got error %d for an existing topic and %d for a deleted one, want %d for both", existing, deleted, want)
		}
	}
}

func TestARevocationIsReportedUntilTheClientReadsAgain(t *testing.T) {
	b := newRevokedBench(t)
	b.setACLs("allow User:admin all on topic:orders")
	b.socket.conn.Client.Name = b.reactor.FailedReads()[0].Client
	if e := b.socket.conn.Allow(proto.ResourceTopic, "orders", proto.RightConsume); e != nil { // as for a commit
		t.Fatal(e)
	}
	if got := b.reactor.FailedReads(); len(got) != 1 || !got[0].Revoked {
		t.Errorf("got %+v before a fetch, want the revocation", got)
	}
	if code, got := b.fetchByID(), b.reactor.FailedReads(); code != codeNone || len(got) != 0 {
		t.Errorf("a fetch got error %d and left %+v, want neither", code, got)
	}
}

func TestAConsumerThatDroppedItsTopicIsDisconnectedWhenItsPermissionReturns(t *testing.T) {
	for _, c := range []struct {
		name           string
		b              *accessBench
		lookup, closed bool
	}{
		{"a consumer that was denied the metadata", newRevokedBench(t), true, true},
		{"a consumer that keeps fetching", newRevokedBench(t), false, false},
		{"a client that has never read the topic", newAccessBench(t), true, false},
	} {
		b := c.b
		if b.fetchByID(); c.lookup {
			ask(b.bench, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}},
				&kmsg.MetadataResponse{})
		}
		if b.setACLs(); !b.socket.conn.Open() {
			t.Errorf("%s was disconnected while it had no permission", c.name)
		}
		if b.setACLs("allow User:admin all on topic:orders"); b.socket.conn.Open() == c.closed {
			t.Errorf("%s: closed is %v, want %v", c.name, !c.closed, c.closed)
		}
	}
}
