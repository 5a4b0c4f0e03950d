package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestConsumerResumesAfterAbortingForAnOfflinePartition(t *testing.T) {
	n := newCopyingNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 1)
	p.Commit()
	n.pass(time.Second)
	n.Intercept = func(m *mail.Message) bool { return m.Partition == n.topic.Partitions[0].ID }
	healthy := mail.GroupOffset{Topic: n.topic, Number: 1, Offset: 5}
	b := n.txnOffsets(p, "", -1, 2)
	b.Offsets = append(b.Offsets, healthy)
	response := n.start(n.request("", b))
	response()
	n.pass(6 * time.Second)
	expect(t, "the commit failed", response().Err != nil, true)
	p.Abort()

	fetch := n.fetchStable(mail.OffsetsFetch)
	n.pass(6 * time.Second)
	for i, want := range []int64{1, -1} {
		expect(t, "error", fetch().Offsets[i].Code, proto.CodeNone)
		expect(t, "offset", fetch().Offsets[i].Offset, want)
	}
	b = n.txnOffsets(p, "", -1, 0)
	b.Offsets[0] = healthy
	expect(t, "the next commit", later[mail.GroupOffsets](n, "", b)().Offsets[0].Code, proto.CodeNone)
	p.Commit()
	n.Intercept = nil
	expect(t, "the healthy partition", n.fetchStable(mail.OffsetsFetch)().Offsets[1].Offset, 5)
}
