package kafka

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type plainBytes []byte

func (p plainBytes) Len() int                 { return len(p) }
func (p plainBytes) AppendTo(b []byte) []byte { return append(b, p...) }

// toCoordinator sends a request, and returns what the coordinator receives.
func (b *bench) toCoordinator(m kmsg.Request) (*mail.Request, *mail.KafkaCommand) {
	b.t.Helper()
	b.receive(request(1, m))
	q, ok := b.link.Requests.Pop()
	if !ok {
		b.t.Fatalf("%T of version %d did not reach the coordinator", m, m.GetVersion())
	}
	return &q, q.Body.(*mail.GroupCommand).Kafka
}

func TestALeaderGetsAWideJoinInPieces(t *testing.T) {
	metadata := bytes.Repeat([]byte{7}, 300<<10)
	for version := range int16(10) {
		b := newMemoryBench(t)
		q, command := b.toCoordinator(&kmsg.JoinGroupRequest{Version: version, Group: "g",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata}}})
		command.Release()
		if b.reactor.Tick(); b.session.held != 0 || b.reactor.Reserved() != 0 {
			t.Fatalf("a waiting member holds %d bytes and has reserved %d", b.session.held, b.reactor.Reserved())
		}
		want := &kmsg.JoinGroupResponse{Version: version, Generation: 3, Protocol: new("range"), LeaderID: "0"}
		wide := &mail.WideJoin{Response: want}
		for i, instance := range []*string{nil, new("pod"), nil, nil} {
			want.Members = append(want.Members,
				kmsg.JoinGroupResponseMember{MemberID: fmt.Sprint(i), InstanceID: instance, ProtocolMetadata: metadata})
			wide.Metadata = append(wide.Metadata, plainBytes(metadata))
		}
		b.handleResponse(q, mail.Response{Kind: mail.ResponseAdmin, Body: wide})
		if b.reactor.Turn(); b.session.call == nil {
			t.Fatal("the whole response was built in one turn")
		}
		for range want.Members {
			b.reactor.Turn()
		}
		got := next(b, 1, version, &kmsg.JoinGroupResponse{})
		if !bytes.Equal(got.AppendTo(nil), want.AppendTo(nil)) || len(b.socket.sent) > 0 {
			t.Errorf("version %d: the response differs from the one that kmsg encodes", version)
		}
	}
}

func TestTheCoordinatorLearnsOfOversizedAssignments(t *testing.T) {
	for version := range int16(6) {
		for size, truncated := range map[int]bool{300 << 10: false, 1 << 20: true} {
			_, command := newMemoryBench(t).toCoordinator(&kmsg.SyncGroupRequest{Version: version, Group: "g", MemberID: "a",
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberAssignment: make([]byte, size)}}})
			if m := command.Request.(*kmsg.SyncGroupRequest); command.Truncated != truncated || m.MemberID != "a" {
				t.Errorf("version %d with %d bytes: member %q, truncated: %t", version, size, m.MemberID, command.Truncated)
			}
		}
	}
}

func TestALargeJoinWithManyItemsIsNotDecoded(t *testing.T) {
	b := newMemoryBench(t)
	m := &kmsg.JoinGroupRequest{Group: "g", Protocols: make([]kmsg.JoinGroupRequestProtocol, core.GroupMembersMax+1)}
	m.Protocols[0].Metadata = make([]byte, requestBytesMax)
	if b.receive(request(1, m)); !b.session.ended {
		t.Error("the connection is still open")
	}
}

func TestADescriptionHasSubscriptionsIfTheyFit(t *testing.T) {
	for size, want := range map[int]string{1 << 10: "true", 1 << 40: "false"} {
		b := newMemoryBench(t)
		q, _ := b.toCoordinator(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
		b.handleResponse(q, mail.Response{Kind: mail.ResponseAdmin, Body: &mail.WideDescription{SubscriptionBytes: size,
			Build: func(fits bool) any { return &kmsg.DescribeGroupsResponseGroup{State: fmt.Sprint(fits)} }}})
		b.run()
		if got := next(b, 1, 0, &kmsg.DescribeGroupsResponse{}).Groups[0].State; got != want {
			t.Errorf("subscriptions of %d bytes are included: %s, want %s", size, got, want)
		}
	}
}
