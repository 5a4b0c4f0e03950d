package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// movingNode has three shards. Its partition moves between the two that don't coordinate group g.
type movingNode struct {
	*kafkaNode
	id       core.PartitionID
	number   int
	from, to core.ShardID
}

// newMovingNode commits offset 7 for group g in the moving partition, and in no other.
func newMovingNode(t *testing.T) *movingNode {
	n := &movingNode{kafkaNode: newKafkaNode(t, 3)}
	n.AllowMoves()
	coordinator := n.Owner(n.GroupRequest("g", nil).Partition).Options.Shard
	n.from, n.to = (coordinator+1)%3, (coordinator+2)%3
	for i, p := range n.topic.Partitions {
		if n.Owner(p.ID).Options.Shard == n.from {
			n.id, n.number = p.ID, i
		}
	}
	later[mail.GroupOffsets](n.kafkaNode, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: n.topic, Number: core.PartitionNumber(n.number), Offset: 7}}})
	expect(t, "committed", n.offset(), 7)
	return n
}

func (n *movingNode) offset() int64 {
	return n.MustCommittedOffset(n.id, mail.CommittedOffset{Group: "g"}).Offset
}

func (n *movingNode) move() {
	n.T.Helper()
	if !n.MovePartition(n.id, n.to) {
		n.T.Fatal("the partition did not move")
	}
}

// races are the ways in which a query can meet a move. Each calls ask, which sends queries of one kind.
var races = map[string]func(n *movingNode, kind mail.MessageKind, ask func()){
	"the new shard responds before the move, and the old one after it": func(n *movingNode, kind mail.MessageKind, ask func()) {
		dropped := false
		n.Intercept = func(m *mail.Message) bool {
			drop := m.Kind == kind && m.To.Shard == n.from
			dropped = dropped || drop
			return drop
		}
		ask()
		n.Until("a dropped query", func() bool { return dropped })
		n.move()
	},
	"all shards are asked while the partition is in transit": func(n *movingNode, _ mail.MessageKind, ask func()) {
		var held *mail.Message
		n.Intercept = func(m *mail.Message) bool {
			if m.Kind == mail.MessageClaimPartition {
				held = new(*m)
			}
			return m.Kind == mail.MessageClaimPartition
		}
		n.Owner(n.id).MovePartition(n.id, n.to, func(bool) {})
		n.AwaitMove(func() bool { return held != nil })
		ask()
		n.RunUntilIdle()
	},
}

// race runs a test for each of the races. The test's function returns the response to a request that causes the query.
func race(t *testing.T, kind mail.MessageKind, test func(*testing.T, *movingNode, func(mail.Request) mail.Response)) {
	for name, meet := range races {
		t.Run(name, func(t *testing.T) {
			n := newMovingNode(t)
			test(t, n, func(r mail.Request) (response mail.Response) {
				meet(n, kind, func() { n.Send(&r) })
				n.Intercept = nil
				n.AwaitMove(func() bool {
					for _, a := range n.Responses() {
						response = a
					}
					return response.ID == r.ID
				})
				n.AwaitMove(func() bool { return n.Machines[n.from].Snapshot().Counts.ShardMoves == 1 })
				return response
			})
		})
	}
}

func TestADeletionCoversAMovingPartition(t *testing.T) {
	race(t, mail.MessageDeleteOffsets, func(t *testing.T, n *movingNode, ask func(mail.Request) mail.Response) {
		expect(t, "error", ask(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
		expect(t, "committed", n.offset(), -1)
	})
}

// A deletion spares the partitions whose owner epoch is higher than any that its first step has found.
func TestADeletionFindsTheOwnerOfAMovingPartition(t *testing.T) {
	race(t, mail.MessageFindOffsets, func(t *testing.T, n *movingNode, ask func(mail.Request) mail.Response) {
		n.Own(n.id, "g", 1<<40)
		expect(t, "error", ask(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
		expect(t, "committed", n.offset(), -1)
	})
}

func TestAFetchOfAllOffsetsCoversAMovingPartition(t *testing.T) {
	race(t, mail.MessageListOffsets, func(t *testing.T, n *movingNode, ask func(mail.Request) mail.Response) {
		fetch := &mail.GroupOffsets{Op: mail.OffsetsFetchAll}
		expect(t, "error", ask(n.request("", fetch)).Err, nil)
		if got := fetch.Offsets; len(got) != 1 || got[0].Offset != 7 {
			t.Errorf("fetched %+v, want only offset 7", got)
		}
	})
}

func TestALateTakeoverLeavesNoStateInAPartitionThatHasMoved(t *testing.T) {
	n := newMovingNode(t)
	expect(t, "error", n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageFindGroup || m.Kind == mail.MessageTakeover }
	n.Own(n.id, "g", 1)
	n.move()
	expect(t, "groups before the coordinator responds", knows(n.Node, n.id), 1)
	n.Intercept = nil
	n.pass(2 * time.Second)
	expect(t, "groups", knows(n.Node, n.id), 0)
}
