package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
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

// remoteProducer returns a producer whose markers for partition 0 can be intercepted.
func (n *kafkaNode) remoteProducer() *shardtest.TransactionalProducer {
	for id := "p"; ; id += "2" {
		if p := n.NewKafkaTransactionalProducer(id); n.Owner(p.Coordinator()) != n.Owner(n.topic.Partitions[0].ID) {
			return p
		}
	}
}

func (n *kafkaNode) silence() {
	n.Intercept = func(m *mail.Message) bool { return m.Partition == n.topic.Partitions[0].ID }
}

func endTransaction(p *shardtest.TransactionalProducer, commit bool) {
	if commit {
		p.Commit()
	} else {
		p.Abort()
	}
}

func TestStagedOffsetOfAnOfflinePartitionFollowsItsTransaction(t *testing.T) {
	for _, c := range []struct {
		name               string
		commit, getsMarker bool
		want               int64
	}{
		{"commit", true, false, 3}, {"abort", false, false, 2},
		{"finished commit", true, true, 3}, {"finished abort", false, true, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newCopyingNode(t)
			p := n.remoteProducer()
			for offset := range int64(3) {
				n.mustCommitIn(p, "", -1, offset)
				p.Commit()
			}
			n.mustCommitIn(p, "", -1, 3)
			if !c.getsMarker {
				shardtest.PowerLoss(n.Node)
				expect(t, "while the transaction is open", n.copied(), -2)
				n.silence()
			}
			endTransaction(p, c.commit)
			n.silence()
			for range 20 { // these have the opposite outcome
				p.Produce(n.topic.Partitions[1].ID, 1)
				endTransaction(p, !c.commit)
			}
			n.pass(time.Second)
			expect(t, "while offline", n.copied(), c.want)
			n.pass(6 * time.Second)
			expect(t, "in the partition", n.committed(), c.want)
		})
	}
}

func TestOffsetStagedBeforeThePreviousMarkerIsKnownOnlyAfterACommit(t *testing.T) {
	for commit, want := range map[bool]int64{true: 2, false: -2} {
		n := newCopyingNode(t)
		p := n.remoteProducer()
		n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageEndIntents }
		n.mustCommitIn(p, "", -1, 1)
		p.Commit()
		n.mustCommitIn(p, "", -1, 2)
		endTransaction(p, commit)
		n.pass(time.Second)
		expect(t, "a plain fetch, which must not become the copy", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, -1)
		expect(t, "while offline", n.copied(), want)
	}
}

func TestLaterCommitOverridesAStagedOffsetOfAnOfflinePartition(t *testing.T) {
	n := newCopyingNode(t)
	p := n.remoteProducer()
	n.mustCommitIn(p, "", -1, 1)
	expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 7), 7)
	n.silence()
	p.Commit()
	n.pass(time.Second)
	expect(t, "while offline", n.copied(), 7)
	n.pass(7 * time.Second)
	expect(t, "in the partition", n.committed(), 7)
}

func TestRetriedCommitMayNotBeCopiedWhileAnOffsetIsStaged(t *testing.T) {
	n := newCopyingNode(t)
	var commit mail.Message
	var response *mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageSetOffset {
			commit = *m
		} else if m.Kind == mail.MessageResponse && m.To == commit.From && m.RequestID == commit.RequestID {
			response = new(*m)
		}
		return false
	}
	retryMayBeCopied := func() bool {
		response = nil
		n.Owner(commit.Partition).Message(new(commit))
		n.RunUntilIdle()
		expect(t, "the retry succeeded", response != nil && response.Code == proto.CodeNone, true)
		return response.Records == progress.MayCopy
	}
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	expect(t, "before the transaction", retryMayBeCopied(), true)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 2)
	expect(t, "while staged", retryMayBeCopied(), false)
	p.Abort()
	expect(t, "after the abort", retryMayBeCopied(), true)
}
