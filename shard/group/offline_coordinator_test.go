package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
)

// neighborGroups returns group names that share a coordinator. It is not group g's, but is on the same shard.
func (n *kafkaNode) neighborGroups(count int) (names []string, coordinator core.PartitionID) {
	own := n.GroupRequest("g", nil).Partition
	for i := 0; len(names) < count; i++ {
		name := fmt.Sprint("neighbor", i)
		id := n.GroupRequest(name, nil).Partition
		if id != own && n.Owner(id) == n.Owner(own) && (names == nil || id == coordinator) {
			names, coordinator = append(names, name), id
		}
	}
	return names, coordinator
}

func TestStuckOutcomeQueriesDoNotBlockADeferredCommit(t *testing.T) {
	n := newCopyingNode(t)
	names, coordinator := n.neighborGroups(group.OffsetRPCsMax)
	p := n.NewKafkaTransactionalProducer("p")
	for id := "q"; n.Owner(p.Coordinator()) == n.Owner(coordinator); id += "2" {
		p = n.NewKafkaTransactionalProducer(id)
	}
	for _, name := range names {
		r, b := n.GroupRequest(name, nil), n.txnOffsets(p, "", -1, 1)
		r.Body.(*mail.GroupCommand).Kafka = &mail.KafkaCommand{Group: name, Request: b}
		expect(t, "staging", n.One(r).Err, nil)
		expect(t, "the staged offset", b.Offsets[0].Code, proto.CodeNone)
	}
	var reads []uint64
	queries, dropCommits := map[uint64]bool{}, true
	n.Intercept = func(m *mail.Message) bool {
		switch m.Kind {
		case mail.MessageJoinTransaction:
			queries[m.RequestID] = true
		case mail.MessageGetStableOffset:
			reads = append(reads, m.RequestID)
		}
		return m.Partition == p.Coordinator() || dropCommits && m.Kind == mail.MessageSetOffset
	}
	// Refreshes wait for the staged offsets. End those waits early, so that the queries can take their slots.
	for range 8 {
		n.pass(500 * time.Millisecond)
		for ; len(reads) > 0; reads = reads[1:] {
			n.Owner(coordinator).Message(&mail.Message{Kind: mail.MessageResponse, RequestID: reads[0],
				Code: proto.CodeTransactionBusy})
		}
	}

	commit := later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: 2}}})
	n.pass(6 * time.Second)
	expect(t, "the commit", commit().Offsets[0].Code, proto.CodeNone)
	expect(t, "while deferred", n.committed(), -1)
	dropCommits = false
	n.pass(12 * time.Second)
	expect(t, "in the partition", n.committed(), 2)
	expect(t, "stuck queries", len(queries), group.OffsetRPCsMax/2)
}

func TestStuckCommitReportsDoNotBlockAnotherGroupsClaim(t *testing.T) {
	n := newCopyingNode(t)
	id := n.topic.Partitions[0].ID
	names, coordinator := n.neighborGroups(100) // more than the claims that a shard checks at a time
	epochs := make([]int64, len(names))
	for i, name := range names {
		epochs[i] = n.Join(name, "a", "", n.topic.Name).Assignment.Topics[0].Partitions[0].OwnerEpoch
		n.Own(id, name, epochs[i])
	}
	n.Intercept = func(m *mail.Message) bool { return m.Partition == coordinator }
	for i, name := range names {
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: name, Owner: epochs[i]})
	}
	expect(t, "reports are pending", n.Owner(id).PendingRPCs() > 0, true)

	// Group g doesn't exist, so checking its claim deletes its state.
	takeover := n.natively(0, mail.CommittedOffset{Op: mail.OffsetOwn, Owner: 1})()
	expect(t, "the takeover succeeded", takeover != nil && takeover.Err == nil, true)
	expect(t, "groups in the partition", knows(n.Node, id), len(names))
}
