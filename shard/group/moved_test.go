package group_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAFormerCoordinatorBrieflyListsItsGroups(t *testing.T) {
	n := newKafkaNode(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster can depose a leader")
	}
	n.stable()
	listed := func(states ...string) int {
		r := n.request("", &kmsg.ListGroupsRequest{StatesFilter: states})
		r.Body.(*mail.GroupCommand).Moved = true
		return len(n.One(r).Body.([]kmsg.ListGroupsResponseGroup))
	}
	expect(t, "moved groups before the move", listed(), 0)
	groups := n.View.TopicByName(core.GroupsTopic)
	n.Depose(groups, core.PartitionNumber(proto.PartitionForKey([]byte("g"), uint32(len(groups.Partitions)))))
	n.RunUntilIdle()
	expect(t, "moved groups", listed(), 1)
	expect(t, "moved groups that are empty", listed("Empty"), 0)
	n.pass(2 * time.Second)
	expect(t, "moved groups after two seconds", listed(), 0)
}
