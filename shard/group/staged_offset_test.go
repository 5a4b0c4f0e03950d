package group_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// start sends a request, and returns a function that returns its response, or nil while it is
// pending.
func (n *kafkaNode) start(r mail.Request) func() *mail.Response {
	n.Send(&r)
	return func() *mail.Response {
		n.RunUntilIdle()
		for _, a := range n.Responses() {
			n.responses[a.ID] = a
		}
		if a, ok := n.responses[r.ID]; ok {
			return &a
		}
		return nil
	}
}

// intents returns the number of group g's intents in partition 0.
func (n *kafkaNode) intents() int {
	id := n.topic.Partitions[0].ID
	return len(n.Owner(id).Parts(id).Offsets.Table.Intents("g"))
}

// nativeNode has a native member of group g, which owns partition 0 with its 20 records.
type nativeNode struct {
	*kafkaNode
	id    core.PartitionID
	owner int64
	p     *shardtest.TransactionalProducer
}

func newNativeNode(t *testing.T) *nativeNode {
	n := &nativeNode{kafkaNode: newKafkaNode(t, 2)}
	n.id, n.p = n.topic.Partitions[0].ID, n.NewTransactionalProducer("p")
	shardtest.ProduceN(n.Node, n.id, 2, 10, 1)
	n.owner = n.Join("g", "a", "", "orders").Assignment.Topics[0].Partitions[0].OwnerEpoch
	n.Own(n.id, "g", n.owner)
	return n
}

func (n *nativeNode) committedOffset(c mail.CommittedOffset) func() *mail.Response {
	c.Group = "g"
	return n.start(mail.Request{Kind: mail.RequestGroupOffset, Partition: n.id, LeaderEpoch: -1, Body: &c})
}

func (n *nativeNode) stage(offset int64, metadata string) func() *mail.Response {
	return n.committedOffset(mail.CommittedOffset{Op: mail.OffsetCommit, Owner: n.owner, Offset: offset,
		Metadata: metadata, Transaction: n.p.Current()})
}

func TestStagedOffsetTakesEffectOnlyIfTheTransactionCommits(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := newNativeNode(t)
		step := func(what string, want int64) {
			t.Helper()
			if restart {
				shardtest.PowerLoss(n.Node)
			}
			expect(t, what, n.committed(), want)
		}
		expect(t, "staging", n.stage(5, "")().Err, nil)
		step("while staged", -1)
		n.p.Commit()
		step("after the commit", 5)
		expect(t, "staging again", n.stage(9, "")().Err, nil)
		step("while staged again", 5)
		n.p.Abort()
		step("after the abort", 5)
		expect(t, "intents", n.intents(), 0)
	}
}

// useCoordinatorOnOtherShard switches to a producer whose coordinator is not on partition 0's shard.
func (n *nativeNode) useCoordinatorOnOtherShard() {
	for name := "q"; n.Owner(n.p.Coordinator()) == n.Owner(n.id); name += "q" {
		n.p = n.NewTransactionalProducer(name)
	}
}

func TestStagedOffsetIsFsyncedAtEveryDurability(t *testing.T) {
	for _, durability := range []string{"none", "batch", "sync"} {
		n := newNativeNode(t)
		expect(t, "setting the durability", n.One(mail.Request{Kind: mail.RequestAdmin,
			Body: &proto.AlterTopicRequest{Name: "orders",
				Set: []proto.TopicConfig{{Key: "durability", Value: durability}}}}).Err, nil)
		n.useCoordinatorOnOtherShard() // otherwise the join's fsync would cover the offset too
		expect(t, "staging", n.stage(5, "")().Err, nil)
		shardtest.PowerLoss(n.Node)
		n.p.Commit()
		expect(t, "the offset with durability "+durability, n.committed(), 5)
	}
}

// A coordinator may have registered the lost offset, and its marker must not end the new one.
func TestStagedOffsetIDsAreNotReusedAfterAPowerLoss(t *testing.T) {
	n := newNativeNode(t)
	n.useCoordinatorOnOtherShard()
	joined := map[core.IntentID]bool{}
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageJoinTransaction {
			if joins, _ := mail.ParseJoins(m.Body); !joins[0].IsOwnerCheck() {
				joined[joins[0].Intent] = true
			}
		}
		return false
	}
	n.Held = true
	// The next leader epoch starts with an entry of its own. Losing one more entry here gives both
	// offsets the same index.
	n.committedOffset(mail.CommittedOffset{Op: mail.OffsetCommit, Owner: n.owner, Offset: 1})()
	expect(t, "the response before the fsync", n.stage(5, "")(), nil)
	shardtest.PowerLoss(n.Node)
	n.Held = false
	expect(t, "intents after the power loss", n.intents(), 0)
	expect(t, "staging another offset", n.stage(9, "")().Err, nil)
	expect(t, "different intent IDs", len(joined), 2)
	indexes := map[core.Index]bool{}
	for id := range joined {
		indexes[id.Index] = true
	}
	if !shardtest.Clustered() {
		expect(t, "different indexes", len(indexes), 1)
	}
}

func TestRetriedStagingAddsNoIntent(t *testing.T) {
	n := newNativeNode(t)
	first, duringWrite := n.stage(5, ""), n.stage(5, "")
	expect(t, "the original", first().Err, nil)
	expect(t, "a retry during the write", duringWrite().Err, nil)
	expect(t, "a later retry", n.stage(5, "")().Err, nil)
	shardtest.PowerLoss(n.Node)
	expect(t, "a retry after a restart", n.stage(5, "")().Err, nil)
	expect(t, "intents", n.intents(), 1)
	expect(t, "another offset", n.stage(7, "earlier")().Err, nil)
	expect(t, "other metadata", n.stage(7, "later")().Err, nil)
	n.p.Commit()
	state := n.MustCommittedOffset(n.id, mail.CommittedOffset{Group: "g"})
	expect(t, "offset", state.Offset, 7)
	expect(t, "metadata", state.Metadata, "later")
}

func TestOffsetOfAnEndedTransactionIsRejected(t *testing.T) {
	n := newNativeNode(t)
	late := mail.CommittedOffset{Op: mail.OffsetCommit, Owner: n.owner, Offset: 9, Transaction: n.p.Current()}
	n.stage(5, "")()
	n.p.Commit()
	shardtest.WantCode(t, n.committedOffset(late)().Err, proto.CodeInvalidProducerEpoch)
	expect(t, "intents", n.intents(), 0)
	expect(t, "committed", n.committed(), 5)
}

func TestTakeoverWaitsForStagedOffsets(t *testing.T) {
	n := newNativeNode(t)
	n.stage(5, "")()
	takeover := n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner + 1})
	expect(t, "the takeover", takeover(), nil)
	n.pass(2500 * time.Millisecond)
	shardtest.WantCode(t, takeover().Err, proto.CodePartitionUnavailable)

	takeover = n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner + 1})
	expect(t, "the second takeover", takeover(), nil)
	expect(t, "a retry of the staged offset", n.stage(5, "")().Err, nil)
	shardtest.WantCode(t, n.stage(8, "")().Err, proto.CodeStaleEpoch)
	n.p.Commit()
	expect(t, "where the new owner starts", takeover().Offset, 5)
	shardtest.WantCode(t, n.stage(8, "")().Err, proto.CodeStaleEpoch)
}

// A takeover and an offset that arrive in the same turn take effect in that order.
func TestOffsetStagedJustAfterATakeoverIsRejected(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, the takeover first waits for a quorum")
	n := newNativeNode(t)
	takeover := n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner + 1})
	shardtest.WantCode(t, n.stage(5, "")().Err, proto.CodeStaleEpoch)
	expect(t, "the takeover", takeover().Err, nil)
	n.p.Commit()
	expect(t, "committed", n.committed(), -1)
}

func TestOwnerLearnsWhereItsTransactionEnded(t *testing.T) {
	n := newNativeNode(t)
	n.stage(5, "")()
	fetch := n.committedOffset(mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.owner})
	expect(t, "the fetch", fetch(), nil)
	expect(t, "staging meanwhile", n.stage(6, "")().Err, nil)
	n.p.Commit()
	expect(t, "offset", fetch().Offset, 6)
}

func TestResetWaitsForStagedOffsets(t *testing.T) {
	n := newNativeNode(t)
	n.stage(15, "")()
	seek := mail.CommittedOffset{Op: mail.OffsetSeek, Owner: n.owner + 1, Offset: 2}
	reset := n.committedOffset(seek)
	expect(t, "the reset", reset(), nil)
	n.pass(2500 * time.Millisecond)
	shardtest.WantCode(t, reset().Err, proto.CodePartitionUnavailable)

	reset = n.committedOffset(seek)
	expect(t, "the second reset", reset(), nil)
	expect(t, "intents", n.intents(), 1)
	shardtest.WantCode(t, n.stage(18, "")().Err, proto.CodeStaleEpoch)
	n.p.Commit()
	expect(t, "the reset after the commit", reset().Err, nil)
	shardtest.PowerLoss(n.Node)
	expect(t, "after a restart", n.committed(), 2)
}

func TestLostWriteFailsTheStagingAndItsWaiters(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a lost write ends the leadership in a cluster")
	n := newNativeNode(t)
	request := func(c mail.CommittedOffset) mail.Request {
		return mail.Request{Kind: mail.RequestGroupOffset, Partition: n.id, LeaderEpoch: -1, Body: &c}
	}
	commit := mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: n.owner, Offset: 5,
		Transaction: n.p.Current()}
	responses := n.LoseWrite(n.id, request(commit), request(commit),
		request(mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: n.owner + 1}))
	expect(t, "responses", len(responses), 3)
	for _, a := range responses {
		shardtest.WantCode(t, a.Err, proto.CodeStorageError)
	}
	expect(t, "the retry", n.stage(5, "")().Err, nil)
	n.p.Commit()
	expect(t, "committed", n.committed(), 5)
}

func TestStagingReservesSpace(t *testing.T) {
	n := newNativeNode(t)
	metadata := strings.Repeat("m", 1000)
	expect(t, "staging", n.stage(5, metadata)().Err, nil)
	table := &n.Owner(n.id).Parts(n.id).Offsets.Table
	for name := "x"; core.StateFrameBytesMax-table.Bytes() > 100; name += "x" {
		table.Apply(&offsetstate.Entry{Kind: offsetstate.Seek, Group: name,
			Metadata: strings.Repeat("m", max(0, min(60_000, core.StateFrameBytesMax-table.Bytes()-len(name)-50)))})
	}
	shardtest.WantCode(t, n.stage(6, metadata)().Err, proto.CodeGroupFull)
	n.p.Commit()
	expect(t, "committed", n.committed(), 5)
	expect(t, "within the limit", table.Bytes() <= core.StateFrameBytesMax, true)
}
