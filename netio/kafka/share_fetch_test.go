package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A delivery that did not fit in one response waits for the next, and a rebalance can come first.
func TestUnsentRecordsOfAForgottenPartitionAreReleased(t *testing.T) {
	b := newBench(t)
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	part, _ := h.part(core.TopicID{1}, 2)
	part.wanted = true
	h.deliveries = []delivery{{part: part, batches: &mail.Batches{},
		ranges: []proto.LeasedRange{{BaseOffset: 5, NextOffset: 8, Attempt: 2}}}}
	ask(b, &kmsg.ShareFetchRequest{Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: 1,
		ForgottenTopicsData: []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: core.TopicID{1}, Partitions: []int32{2}}},
	}, &kmsg.ShareFetchResponse{})
	want := []proto.SettledRange{{BaseOffset: 5, NextOffset: 8, Attempt: 2, Outcome: proto.SettlementRelease}}
	if !slices.ContainsFunc(b.seen, func(r mail.Request) bool {
		settle, ok := r.Body.(*mail.Settle)
		return ok && r.Partition == part.id() && settle.Member == "m" && slices.Equal(settle.Ranges, want)
	}) {
		t.Errorf("the shard got %+v, want the release %+v", b.seen, want)
	}
}

func TestFollowerRedirectsAnAcknowledgmentOfUnknownRecords(t *testing.T) {
	for leader, want := range map[core.NodeID]proto.Code{1: proto.CodeLeaseLost, 2: proto.CodeNotLeader} {
		h, _ := newRackedBench(t, leader).session.shareSessionFor("g", "m", shareEpochOpen)
		h.requests++
		var got proto.Code
		h.acknowledge(new(plan), core.TopicID{1}, 0, []acknowledgement{{AcknowledgeTypes: []int8{1}}},
			func(e *proto.Error) { got = e.Code })
		if got != want {
			t.Errorf("node %d leads: got %v, want %v", leader, got, want)
		}
	}
}

// Each partition's response resumes the fetch, which must not repeat its recall.
func TestShareFetchHasOneRecallInFlight(t *testing.T) {
	b := newShardBench(t, 1, 1)
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	f := &shareFetch{shareSession: h, request: &kmsg.ShareFetchRequest{MaxRecords: 10, MaxBytes: 1000}, deadline: b.reactor.Uptime()}
	h.lent = 10
	for recalls := 1; recalls <= 2; recalls++ {
		for range 100 {
			f.resume()
		}
		b.reactor.Turn()
		if b.deliver(); b.requests[mail.RequestLeaseRecall] != recalls {
			t.Fatalf("got %d recalls, want %d", b.requests[mail.RequestLeaseRecall], recalls)
		}
		b.session.shareResponse(0, &mail.Response{Kind: mail.ResponseLeaseCredit, ID: h.id, Recalled: true}) // the shard keeps the credit
	}
}

func TestUnsentRecordsAreReleasedWhenReadersWaitForMemory(t *testing.T) {
	b := newBench(t)
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	part, _ := h.part(core.TopicID{1}, 2)
	b.session.sawRequest = true
	h.deliveries = []delivery{{part: part, batches: &mail.Batches{}, since: b.reactor.Uptime(),
		ranges: []proto.LeasedRange{{BaseOffset: 5, NextOffset: 8, Attempt: 1}}}}
	for _, waiting := range []bool{false, true} {
		b.link.ReadersWaiting.Store(waiting)
		b.tickFor(6e9)
		b.run()
		released := slices.ContainsFunc(b.seen, func(r mail.Request) bool { return r.Kind == mail.RequestSettle })
		if dropped := len(h.deliveries) == 0; released != waiting || dropped != waiting {
			t.Errorf("released %v and dropped %v, want %v", released, dropped, waiting)
		}
	}
}
