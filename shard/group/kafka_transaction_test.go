package group_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// txnOffsets returns a TxnOffsetCommit for partition 0.
func (n *kafkaNode) txnOffsets(p *shardtest.TransactionalProducer, member string, generation int32,
	offset int64) *mail.GroupOffsets {
	return &mail.GroupOffsets{Op: mail.OffsetsCommit, Member: member, Generation: generation,
		Transaction: p.Current(), Origin: mail.Origin{Node: 1, Connection: 2},
		Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: offset}}}
}

// commitIn sends a TxnOffsetCommit, and returns the result for its offset.
func (n *kafkaNode) commitIn(p *shardtest.TransactionalProducer, member string, generation int32,
	offset int64) mail.GroupOffset {
	n.T.Helper()
	return later[mail.GroupOffsets](n, "", n.txnOffsets(p, member, generation, offset))().Offsets[0]
}

func (n *kafkaNode) mustCommitIn(p *shardtest.TransactionalProducer, member string, generation int32,
	offset int64) {
	n.T.Helper()
	if o := n.commitIn(p, member, generation, offset); o.Code != proto.CodeNone || o.RejectCode != 0 {
		n.T.Fatalf("committing offset %d in a transaction: %v, Kafka code %d", offset, o.Code, o.RejectCode)
	}
}

func (n *kafkaNode) fetchStable(op mail.OffsetsOp) func() *mail.GroupOffsets {
	b := &mail.GroupOffsets{Op: op, Stable: true}
	if op == mail.OffsetsFetch {
		b.Offsets = []mail.GroupOffset{{Topic: n.topic, Offset: -1}, {Topic: n.topic, Number: 1, Offset: -1}}
	}
	return later[mail.GroupOffsets](n, "", b)
}

// newSplitNode returns a node on which partition 0 and the coordinator of group g are on different
// shards, so that tests can intercept their messages.
func newSplitNode(t *testing.T, change ...func(*port.Options)) *kafkaNode {
	n := &kafkaNode{Node: shardtest.New(t, 2, change...), responses: map[uint64]mail.Response{}}
	n.Groups()
	for name := "orders"; n.topic == nil ||
		n.Owner(n.topic.Partitions[0].ID) == n.Owner(n.GroupRequest("g", nil).Partition); name += "2" {
		n.topic = n.Create(name, 3)
	}
	return n
}

// delayStaging keeps back the messages that stage offsets, and returns a function that delivers
// them.
func (n *kafkaNode) delayStaging() (deliver func()) {
	var delayed []mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageStageOffset {
			delayed = append(delayed, *m)
		}
		return m.Kind == mail.MessageStageOffset
	}
	return func() {
		n.T.Helper()
		if n.Intercept = nil; len(delayed) == 0 {
			n.T.Fatal("no message was delayed")
		}
		for i := range delayed {
			n.Owner(delayed[i].Partition).Message(&delayed[i])
		}
		n.RunUntilIdle()
	}
}

func TestKafkaTransactionEndsWithItsLastOffset(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	for _, offset := range []int64{9, 3, 9, 4} {
		n.mustCommitIn(p, "", -1, offset)
	}
	expect(t, "while staged", n.committed(), -1)
	p.Commit()
	expect(t, "after the commit", n.committed(), 4)
	n.mustCommitIn(p, "", -1, 20)
	p.Abort()
	shardtest.PowerLoss(n.Node)
	expect(t, "after an abort and a restart", n.committed(), 4)
}

func TestKafkaRetriesAddNoIntents(t *testing.T) {
	n := newSplitNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 9)
	deliver := n.delayStaging()
	timedOut := n.start(n.request("", n.txnOffsets(p, "", -1, 3)))
	timedOut()
	n.pass(6 * time.Second)
	shardtest.WantCode(t, timedOut().Err, proto.CodeTimedOut)
	n.Intercept = nil
	for range 3 {
		n.mustCommitIn(p, "", -1, 9)
	}
	deliver()
	expect(t, "intents", n.intents(), 1)
	p.Commit()
	expect(t, "committed", n.committed(), 9)
}

func TestKafkaTransactionsWithFaultyMessages(t *testing.T) {
	for seed := range uint64(5) {
		n := newKafkaNode(t, 3)
		p := n.NewKafkaTransactionalProducer("p")
		n.Faults = shardtest.NewFaults(seed)
		for _, offset := range []int64{9, 2, 5} {
			for {
				b := n.txnOffsets(p, "", -1, offset)
				a := n.AskLossy(n.request("", b))
				if a.Err == nil {
					expect(t, "the offset's code", b.Offsets[0].Code, proto.CodeNone)
					break
				}
				shardtest.WantCode(t, a.Err, proto.CodeTimedOut)
			}
			p.Commit()
			n.Until("the marker", func() bool { return n.intents() == 0 })
			n.Replay()
			n.Until("late intents to be aborted", func() bool { return n.intents() == 0 })
			expect(t, "committed", n.committed(), offset)
		}
	}
}

func TestStableFetchWaitsForStagedOffsets(t *testing.T) {
	for _, op := range []mail.OffsetsOp{mail.OffsetsFetch, mail.OffsetsFetchAll} {
		n := newKafkaNode(t, 2)
		p := n.NewKafkaTransactionalProducer("p")
		n.mustCommitIn(p, "", -1, 5)
		expect(t, "a plain fetch", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, -1)
		fetch := n.fetchStable(op)
		n.pass(1500 * time.Millisecond)
		expect(t, "a stable fetch", fetch(), nil)
		n.pass(time.Second)
		expect(t, "after the wait", fetch().Offsets[0].Code, proto.CodeTransactionBusy)
		if op == mail.OffsetsFetch {
			expect(t, "another partition", fetch().Offsets[1].Code, proto.CodeNone)
		}
		fetch = n.fetchStable(op)
		p.Commit()
		expect(t, "after the commit", fetch().Offsets[0].Offset, 5)
	}
}

// A producer that is killed after sending its offsets blocks the group only until the timeout.
func TestStableFetchSucceedsAfterATransactionTimesOut(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.offsets(mail.OffsetsCommit, "", -1, 2)
	n.mustCommitIn(p, "", -1, 5)
	shardtest.PowerLoss(n.Node)
	expect(t, "intents", n.intents(), 1)
	n.pass(62 * time.Second)
	expect(t, "offset", n.fetchStable(mail.OffsetsFetch)().Offsets[0].Offset, 2)
}

func TestKafkaMemberChecksInATransaction(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.stable()
	n.mustCommitIn(p, "", -1, 1)
	expect(t, "a stranger", n.commitIn(p, "x", 1, 2).RejectCode, unknownMember)
	n.join("b", joinRequest("", "range"))
	n.join("", joinRequest("a", "range"))
	n.mustCommitIn(p, "a", 2, 3) // the group is waiting for its assignment
	expect(t, "an old generation", n.commitIn(p, "a", 1, 4).RejectCode, illegalGeneration)
	p.Commit()
	expect(t, "committed during a rebalance", n.committed(), 3)
}

func TestKafkaMemberIsCheckedAgainAfterStaging(t *testing.T) {
	n := newSplitNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	n.stable()
	deliver := n.delayStaging()
	commit := later[mail.GroupOffsets](n, "", n.txnOffsets(p, "a", 1, 5))
	later[kmsg.LeaveGroupResponse](n, "", &kmsg.LeaveGroupRequest{Group: "g", MemberID: "a"})
	n.join("b", joinRequest("", "range"))
	expect(t, "where the successor starts", n.fetchStable(mail.OffsetsFetch)().Offsets[0].Offset, -1)
	deliver()
	expect(t, "the former member's commit", commit().Offsets[0].RejectCode, unknownMember)
}

// A deposed coordinator would not know that its successor has replaced the member.
func TestKafkaMemberIsCheckedAgainByAConfirmedCoordinator(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.stable()
	id := n.GroupRequest("g", nil).Partition
	coordinator := n.Owner(id).Parts(id)
	round := coordinator.Confirmations.Round + 1000
	coordinator.Confirmations.Start = func() uint32 { return round }
	commit := later[mail.GroupOffsets](n, "", n.txnOffsets(p, "a", 1, 5))
	expect(t, "intents", n.intents(), 1)
	expect(t, "the response before the confirmation", commit(), nil)
	later[kmsg.LeaveGroupResponse](n, "", &kmsg.LeaveGroupRequest{Group: "g", MemberID: "a"})
	coordinator.Confirmations.Round = round
	coordinator.AdvanceConfirmations()
	expect(t, "the former member's commit", commit().Offsets[0].RejectCode, unknownMember)
}

// Under the consumer protocol, a member's epoch stays valid when it loses a partition. If its offset
// were accepted, both members would commit their results for the same records.
func TestKafkaMemberCannotStageAnOffsetForAReassignedPartition(t *testing.T) {
	n := newSplitNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	epoch := n.consume("a", "", 0).MemberEpoch
	offsets := func() *mail.GroupOffsets {
		b := n.txnOffsets(p, "a", epoch, 5)
		for number := range core.PartitionNumber(2) {
			b.Offsets = append(b.Offsets, mail.GroupOffset{Topic: n.topic, Number: number + 1, Offset: 5})
		}
		return b
	}
	deliver := n.delayStaging()
	inFlight := later[mail.GroupOffsets](n, "", offsets())
	b := n.consume("b", "", 0)
	n.consume("a", "", epoch, n.consume("a", "", epoch).Assignment.Topics[0].Partitions...)
	moved := n.consume("b", "", b.MemberEpoch).Assignment.Topics[0].Partitions
	expect(t, "reassigned partitions", len(moved), 1)
	deliver()
	for _, response := range []*mail.GroupOffsets{inFlight(), later[mail.GroupOffsets](n, "", offsets())()} {
		for _, o := range response.Offsets {
			expect(t, "the offset's code", o.Code, proto.CodeNone)
			if want := int32(o.Number) == moved[0]; (o.RejectCode == illegalGeneration) != want {
				t.Errorf("partition %d got Kafka code %d, and partition %d was reassigned", o.Number,
					o.RejectCode, moved[0])
			}
		}
	}
}

// Another member may have processed the same records while it had the partition.
func TestKafkaMemberCannotStageAnOffsetFromAnEarlierAssignment(t *testing.T) {
	n := newKafkaNode(t, 2)
	old := n.consume("a", "", 0).MemberEpoch
	n.consume("b", "", 0)
	kept := n.consume("a", "", old).Assignment.Topics[0].Partitions
	n.consume("a", "", old, kept...)
	n.consume("b", "", -1)
	newest := n.consume("a", "", old).MemberEpoch
	shardtest.PowerLoss(n.Node)
	p := n.NewKafkaTransactionalProducer("p")
	rejected := func(epoch, partition int32) bool {
		b := n.txnOffsets(p, "a", epoch, 5)
		b.Offsets[0].Number = core.PartitionNumber(partition)
		o := later[mail.GroupOffsets](n, "", b)().Offsets[0]
		expect(t, "the offset's code", o.Code, proto.CodeNone)
		return o.RejectCode == illegalGeneration
	}
	for partition := range int32(4) {
		expect(t, "rejected with the old epoch", rejected(old, partition), !slices.Contains(kept, partition))
		expect(t, "rejected with the newest epoch", rejected(newest, partition), false)
	}

	n.Create("other", 1)
	unsubscribed := later[kmsg.ConsumerGroupHeartbeatResponse](n, "", &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: "a", MemberEpoch: newest, SubscribedTopicNames: []string{"other"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})().MemberEpoch
	expect(t, "rejected for a partition that nobody has", rejected(newest, 0), true)
	expect(t, "rejected there with the newest epoch", rejected(unsubscribed, 0), false)
}

func TestKafkaTransactionCannotFenceANativeMember(t *testing.T) {
	n := newNativeNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	expect(t, "code", n.commitIn(p, "", -1, 5).RejectCode, illegalGeneration)
	expect(t, "intents", n.intents(), 0)
}

func TestKafkaOffsetsFromAnotherConnectionAreChallenged(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 1)
	b := n.txnOffsets(p, "", -1, 2)
	b.Origin.Connection++
	later[mail.GroupOffsets](n, "", b)
	expect(t, "code", b.Offsets[0].Code, proto.CodeTransactionBusy)
	expect(t, "intents", n.intents(), 1)
	retry := n.txnOffsets(p, "", -1, 2)
	retry.Origin = b.Origin
	later[mail.GroupOffsets](n, "", retry)
	expect(t, "with the token", retry.Offsets[0].Code, proto.CodeNone)

	n.NewKafkaTransactionalProducer("p")
	expect(t, "a fenced producer", n.commitIn(p, "", -1, 3).Code, proto.CodeInvalidProducerEpoch)
	expect(t, "committed", n.committed(), -1)
}

// An older client keeps its epoch, so only the number tells its transactions apart.
func TestDelayedOffsetStaysOutOfTheNextTransaction(t *testing.T) {
	n := newSplitNode(t)
	p := n.NewKafkaTransactionalProducer("p")
	command := func(c mail.TransactionCommand) {
		t.Helper()
		expect(t, "the command's error", p.Command(c), nil)
	}
	command(mail.TransactionCommand{Op: mail.TransactionAdd})
	deliver := n.delayStaging()
	commit := later[mail.GroupOffsets](n, "", n.txnOffsets(p, "", -1, 5))
	command(mail.TransactionCommand{Op: mail.TransactionEnd})
	command(mail.TransactionCommand{Op: mail.TransactionAdd})
	deliver()
	expect(t, "code", commit().Offsets[0].Code, proto.CodeTransactionAborted)
	command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true})
	expect(t, "committed", n.committed(), -1)
}

func TestLaterCommitOverridesAStagedOffset(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.offsets(mail.OffsetsCommit, "", -1, 2)
	n.mustCommitIn(p, "", -1, 5)
	n.offsets(mail.OffsetsCommit, "", -1, 2) // the same as the committed offset
	p.Commit()
	expect(t, "committed", n.committed(), 2)
	shardtest.PowerLoss(n.Node)
	expect(t, "after a restart", n.committed(), 2)
}

func (n *kafkaNode) deleteGroup() {
	n.T.Helper()
	if err := n.start(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"}))().Err; err != nil {
		n.T.Fatal(err)
	}
}

func TestAGroupWithAStagedOffsetCannotBeDeleted(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 5)
	shardtest.WantCode(t, n.start(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"}))().Err,
		proto.CodePartitionUnavailable)
	p.Commit()
	expect(t, "committed", n.committed(), 5)
	n.deleteGroup()
	expect(t, "groups in the partition", knows(n.Node, n.topic.Partitions[0].ID), 0)
}

func TestADeletionWaitsForAnOffsetThatIsStagedMeanwhile(t *testing.T) {
	n := newNativeNode(t)
	n.stage(5, "")()
	m := n.Owner(n.id)
	m.Message(shardtest.WithOwnerEpoch(n.owner, &mail.Message{Kind: mail.MessageDeleteOffsets,
		Group: "g", From: m.Address(), RequestID: 1, Epoch: n.View.Epoch()}))
	n.pass(time.Second)
	expect(t, "intents", n.intents(), 1)
	n.p.Commit()
	expect(t, "groups in the partition", knows(n.Node, n.id), 0)
}

func TestAKafkaResetWaitsForStagedOffsets(t *testing.T) {
	n := newKafkaNode(t, 2)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 5)
	plain := n.txnOffsets(p, "", -1, 2)
	plain.Transaction, plain.Offsets[0].LastEpoch = nil, -1
	reset := n.start(n.request("", plain))
	expect(t, "the reset", reset(), nil)
	n.pass(time.Second) // the coordinator resends its request
	expect(t, "intents", n.intents(), 1)
	p.Commit()
	expect(t, "the reset after the commit", reset().Body.(*mail.GroupOffsets).Offsets[0].Code, proto.CodeNone)
	expect(t, "committed", n.committed(), 2)
}

func TestOffsetStagedAfterItsGroupWasDeletedLeavesNothing(t *testing.T) {
	for _, commit := range []bool{false, true} {
		n := newSplitNode(t)
		p := n.NewKafkaTransactionalProducer("p")
		deliver := n.delayStaging()
		staging := n.start(n.request("", n.txnOffsets(p, "", -1, 5)))
		staging()
		n.deleteGroup()
		deliver()
		shardtest.WantCode(t, staging().Err, proto.CodePartitionUnavailable)
		expect(t, "intents", n.intents(), 1)
		expect(t, "ending", p.Command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: commit,
			NewEpoch: true}), nil)
		expect(t, "groups in the partition", knows(n.Node, n.topic.Partitions[0].ID), 0)
	}
}

func TestGroupWithAStagedOffsetDoesNotExpire(t *testing.T) {
	n := newSplitNode(t, func(o *port.Options) { o.OffsetsRetention = 10 * time.Second })
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 5)
	n.pass(30 * time.Second)
	p.Commit()
	expect(t, "committed", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, 5)
}

func TestKafkaOffsetsBeforeAnyTransactionStoreNothing(t *testing.T) {
	n := newKafkaNode(t, 1)
	p := &shardtest.TransactionalProducer{Transaction: mail.Transaction{ID: "p",
		Producer: core.Producer{ID: core.TransactionalProducerMin}}}
	shardtest.WantCode(t, n.One(n.request("", n.txnOffsets(p, "", -1, 5))).Err,
		proto.CodePartitionUnavailable)
	shardtest.WantCode(t, n.One(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g"})).Err,
		proto.CodeUnknownGroup)
}
