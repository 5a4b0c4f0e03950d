package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// With offsets.retention=auto, an idle group expires only after retention has passed its offsets.
func TestAnOffsetIsKeptAsLongAsItsMessages(t *testing.T) {
	for name, offset := range map[string]int64{"nothing read": 0, "some read": 1, "all read": 2} {
		t.Run(name, func(t *testing.T) {
			n := shardtest.New(t, 2, func(o *port.Options) { o.OffsetsRetention, o.OffsetsFollowMessages = 4*time.Minute, true })
			partitions := n.Create("orders", 2).Partitions
			id, empty := partitions[0].ID, partitions[1].ID
			shardtest.ProduceN(n, id, 2, 1, 5)
			n.Groups()
			member := n.Join("g", "m", "", "orders")
			for id, offset := range map[core.PartitionID]int64{id: offset, empty: 0} {
				n.Own(id, "g", member.MemberEpoch)
				n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: member.MemberEpoch, Offset: offset})
			}
			expect(t, "error", n.One(n.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: "m",
				MemberEpoch: member.MemberEpoch})).Err, nil)
			pass := func() {
				for range 15 * 12 {
					n.Clock.Advance(5 * time.Second)
					n.RunUntilIdle()
				}
			}
			describe := func() *proto.Error { return n.One(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g"})).Err }
			pass()
			expect(t, "error", describe(), nil)
			expect(t, "offset", n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}).Offset, offset)
			expect(t, "offset in the empty partition", n.MustCommittedOffset(empty, mail.CommittedOffset{Group: "g"}).Offset, 0)

			expect(t, "error", n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 2}).Err, nil)
			pass()
			shardtest.WantCode(t, describe(), proto.CodeUnknownGroup)
			expect(t, "offset", n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}).Offset, -1)
		})
	}
}
