package progress_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// sendCommit commits an offset, which is also the request's ID, and runs no turn.
func sendCommit(n *shardtest.Node, id core.PartitionID, offset int64, deferrable bool) {
	n.Send(&mail.Request{Kind: mail.RequestGroupOffset, ID: uint64(offset), Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: offset, Deferrable: deferrable}})
}

func TestADeferredOffsetTakesOneSharedCommit(t *testing.T) {
	for name, event := range map[string]func(*shardtest.Node, core.PartitionID){
		"the next message": func(n *shardtest.Node, id core.PartitionID) {
			n.Send(new(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1})))
		},
		"an awaited commit": func(n *shardtest.Node, id core.PartitionID) { sendCommit(n, id, 4, false) },
		"the deadline": func(n *shardtest.Node, _ core.PartitionID) {
			n.Clock.Advance(port.DeferralMax)
			if park := n.Machines[0].ParkTimeout(int64(time.Second)); park != 0 {
				n.T.Errorf("the shard would park for %d ns beyond the deadline", park)
			}
		},
		"a move": func(n *shardtest.Node, id core.PartitionID) {
			log := n.Machines[0].Parts(id).Offsets
			log.Draining = true
			if log.LogAdvanced(); log.Drained() {
				n.T.Error("the partition may move before the commit is written")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, id := shardtest.NewQueue(t, 10)
			n.Own(id, "g", 1)
			before := n.Machines[0].Store.Stats().JournalSyncs
			sendCommit(n, id, 5, true)
			n.RunUntilIdle()
			if responses := n.Responses(); len(responses) > 0 {
				t.Fatalf("got %+v, want the commit to wait", responses)
			}
			event(n, id)
			n.RunUntilIdle()
			if !slices.ContainsFunc(n.Responses(), func(a mail.Response) bool {
				return a.Kind == mail.ResponseGroupOffset && a.ID == 5
			}) {
				t.Fatal("the commit is still waiting")
			}
			if syncs := n.Machines[0].Store.Stats().JournalSyncs - before; syncs != 1 {
				t.Errorf("the journal made %d commits, want 1", syncs)
			}
			shardtest.PowerLoss(n)
			if got := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetRead, Group: "g"}); got.Offset != 5 {
				t.Errorf("the offset is %d after a power loss, want 5", got.Offset)
			}
		})
	}
}
