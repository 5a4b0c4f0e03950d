package group_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

func TestResentOffsetRequestWaitsOnce(t *testing.T) {
	const requestID = 1 << 20
	n := newNativeNode(t)
	n.stage(5, "")()
	from := n.Machines[0]
	if from == n.Owner(n.id) {
		from = n.Machines[1]
	}
	responses := map[uint64]int{}
	n.Intercept = func(m *mail.Message) bool {
		ours := m.Kind == mail.MessageResponse && (m.RequestID == requestID || m.RequestID == requestID+1)
		if ours {
			responses[m.RequestID]++
		}
		return ours
	}
	for i := range uint64(progress.WritesMax) {
		n.Owner(n.id).Message(&mail.Message{Kind: mail.MessageGetStableOffset, From: from.Address(),
			RequestID: requestID + i%2, Partition: n.id, Group: "g"})
	}
	takeover := n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner + 1})
	expect(t, "the takeover", takeover(), nil)
	n.p.Commit()
	expect(t, "where the new owner starts", takeover().Offset, 5)
	expect(t, "responses to the first request", responses[requestID], 1)
	expect(t, "responses to the second request", responses[requestID+1], 1)
}

func TestWaitIsCheckedOncePerFrame(t *testing.T) {
	n := newNativeNode(t)
	checks := 0
	n.Owner(n.id).Parts(n.id).Offsets.AwaitIntents("g", func() bool { checks++; return true },
		func(*proto.Error) {})
	var last func() *mail.Response
	for offset := range int64(10) {
		last = n.committedOffset(mail.CommittedOffset{Op: mail.OffsetCommit, Owner: n.owner, Offset: offset})
	}
	expect(t, "the last commit", last().Err, nil)
	expect(t, "checks", checks, 1)
}
