package shard_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// deposedNode returns a node that follows another in one partition.
func deposedNode(t *testing.T) (*shardtest.Node, core.PartitionID) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster changes leaders")
	}
	topic := n.Create("t", 1)
	n.Depose(topic, 0)
	n.RunUntilIdle()
	return n, topic.Partitions[0].ID
}

func TestAProposedLeaderHoldsRequestsOnlyBriefly(t *testing.T) {
	for _, test := range []struct{ kind, endedBy mail.RequestKind }{
		{kind: mail.RequestListOffset}, {kind: mail.RequestFetch}, {kind: mail.RequestFetchSet},
		{mail.RequestSubscribe, mail.RequestDisconnect}, {mail.RequestSubscribe, mail.RequestUnsubscribe},
		{mail.RequestLease, mail.RequestUnlease},
	} {
		n, id := deposedNode(t)
		m := n.Owner(id)
		m.Message(&mail.Message{Kind: mail.MessageReplicaCommand,
			Body: controller.Report{Kind: controller.ReportProposed, Partition: id, Epoch: 100}.Append(nil)})
		request := mail.Request{Kind: test.kind, Partition: id, LeaderEpoch: -1}
		if test.kind == mail.RequestFetchSet {
			request.Body = &mail.FetchSet{Parts: []mail.FetchPart{{Partition: id, LeaderEpoch: -1}}}
		}
		m.Receive(&request)
		if n.RunUntilIdle(); len(n.Responses()) > 0 {
			t.Fatalf("%+v: the request was not held", test)
		}
		if test.endedBy != 0 {
			m.Receive(&mail.Request{Kind: test.endedBy})
		} else {
			n.Clock.Advance(300 * time.Millisecond)
		}
		n.RunUntilIdle()
		if got := n.Responses(); !slices.ContainsFunc(got, func(r mail.Response) bool {
			return r.Err != nil && r.Err.Code == proto.CodeNotLeader
		}) {
			t.Errorf("%+v: got %+v, want NOT_LEADER", test, got)
		}
		m.Receive(&mail.Request{Kind: mail.RequestDisconnect})
	}
}

type finishedRPC struct {
	port.RPC
	finished bool
}

func (r *finishedRPC) OnResponse(*mail.Message) { r.finished = true }

func TestARedirectedRPCIsResentWithoutABackoff(t *testing.T) {
	n := shardtest.New(t, 1)
	m, call := n.Machines[0], &finishedRPC{}
	m.SendRPC(&call.RPC, call, &mail.Message{Kind: mail.MessageDeletePartition, To: m.Address()})
	m.ReceiveLoopback(func(sent *mail.Message) {
		m.OnResponse(&mail.Message{RequestID: sent.RequestID, Code: proto.CodeNotLeader})
	})
	n.Clock.Advance(10 * time.Millisecond)
	if n.RunUntilIdle(); !call.finished {
		t.Error("the RPC was not resent within 10 ms")
	}
}
