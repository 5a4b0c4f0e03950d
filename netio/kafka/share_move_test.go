package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestAClosingShareSessionReleasesTheLeasesOfAnEarlierLeader(t *testing.T) {
	const lockMillis = 2000
	for _, test := range []struct {
		name    string
		leaders []uint32 // after each move; this is node 1
		millis  int64    // until the session closes
		want    bool
	}{
		{"no move", nil, 0, false},
		{"a move", []uint32{2}, 0, true},
		{"a new epoch on the same node", []uint32{1}, 0, true},
		{"a move and back", []uint32{2, 1}, 0, true},
		{"a move, after the leases have ended", []uint32{2}, lockMillis, false},
		{"a move and back, after the leases have ended", []uint32{2, 1}, lockMillis, false},
	} {
		b := newBench(t)
		h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
		part, _ := h.part(core.TopicID{1}, 2)
		part.wanted, h.lockMillis = true, lockMillis
		h.noteAttempts(part, []proto.LeasedRange{{BaseOffset: 5, NextOffset: 8, Attempt: 2}})
		for _, leader := range test.leaders {
			response := &mail.Response{Kind: mail.ResponseLeased, ID: h.id, Partition: part.id(),
				Err: &proto.Error{Code: proto.CodeNotLeader, Leader: &proto.LeaderHint{NodeID: leader, LeaderEpoch: 1}}}
			if part.moved { // the session has leased the partition again
				response = &mail.Response{ID: h.id, Partition: part.id()}
			}
			b.session.shareResponse(0, response)
		}
		b.tickFor(test.millis * 1e6)
		ask(b, &kmsg.ShareAcknowledgeRequest{Version: 1, GroupID: new("g"), MemberID: new("m"),
			ShareSessionEpoch: shareEpochClose}, &kmsg.ShareAcknowledgeResponse{})
		release := []proto.SettledRange{{BaseOffset: 5, NextOffset: 8, Attempt: 2, Outcome: proto.SettlementRelease}}
		if got := slices.ContainsFunc(b.seen, func(r mail.Request) bool {
			settle, ok := r.Body.(*mail.Settle)
			return ok && slices.Equal(settle.Ranges, release)
		}); got != test.want {
			t.Errorf("%s: released %v, want %v", test.name, got, test.want)
		}
	}
}
