package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// These tests restore logs that end in a gap: aborted records, or the offset after a Kafka transaction.

func TestRestoredGroupHasNoLagBeforeAFinalGap(t *testing.T) {
	for name, end := range map[string]func(*node, core.PartitionID){
		"abort": func(n *node, id core.PartitionID) {
			n.produce(id, 1)
			p := n.NewTransactionalProducer("app")
			p.Produce(id, 3)
			p.Abort()
		},
		"Kafka commit": func(n *node, id core.PartitionID) {
			p := n.NewKafkaTransactionalProducer("app")
			p.Produce(id, 2)
			p.Commit()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			id := n.tiered("t")
			end(n, id)
			n.Own(id, "billing", 1)
			n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "billing", Owner: 1, Offset: 2, LastEpoch: -1})
			wantLag := func(when string, want int64) {
				t.Helper()
				if lags := n.Owner(id).Snapshot().Lags; len(lags) != 1 || lags[0].Records != want {
					t.Fatalf("%s, the lags are %+v, want %d", when, lags, want)
				}
			}
			wantLag("before the restore", 0)
			for range 2 {
				n.upload()
				n.restore()
				wantLag("after a restore", 0)
			}
			p := n.NewTransactionalProducer("app")
			p.Produce(id, 1)
			p.Abort()
			wantLag("after another abort", 0)

			n.produce(id, 1)
			n.upload()
			n.restore()
			wantLag("after more records", int64(n.Owner(id).Parts(id).Log.EndOffset()-2))
		})
	}
}

// restoredWithUnknownGap restores a log of two records and three aborted ones. Their transaction was
// still open when the restore point's state was saved, so the partition doesn't know about the gap.
func restoredWithUnknownGap(t *testing.T, policy string) (*node, core.PartitionID) {
	n := newNode(t)
	id := n.tiered("t", "cleanup.policy", policy)
	n.produce(id, 1)
	n.Worker(id, 1).Lease(0)
	n.upload()
	before := n.point(id)
	p := n.NewTransactionalProducer("app")
	p.Produce(id, 3)
	n.pass(3 * time.Second)
	n.Bucket.Hold = func(op *core.BucketOp) bool {
		return op.Kind == core.BucketPut && strings.Contains(op.Key, "/point/") && n.point(id) != before
	}
	p.Abort()
	n.pass(time.Second)
	n.Bucket.Hold = nil
	n.restore()
	if parts := n.Owner(id).Parts(id); parts.Log.EndOffset() != 5 || parts.Partition.Transactions != nil {
		t.Fatalf("the log ends at %d, want 5 and no transaction state", parts.Log.EndOffset())
	}
	return n, id
}

func TestConsumerPassesAbortedRecordsAtTheEndOfARestoredLog(t *testing.T) {
	for _, policy := range policies {
		n, id := restoredWithUnknownGap(t, policy)
		for client, gaps := range map[string]mail.Gaps{"native": mail.GapsShown, "Kafka": mail.GapsSkipped} {
			fetch := n.FetchRequest(id, 2)
			fetch.Gaps = gaps
			got := n.Ask(fetch)
			if len(got) != 1 || got[0].Batches == nil {
				t.Fatalf("a %s consumer gets %+v, want a batch", client, got)
			}
			if next := proto.Batch(got[0].Batches.Slices[0]).NextOffset(); next != 5 {
				t.Errorf("a %s consumer's batch ends at %d, want 5", client, next)
			}
			n.ReturnBatches(id, got[0].Batches)
		}
	}
}

func TestQueuePassesAbortedRecordsAtTheEndOfARestoredLog(t *testing.T) {
	n, id := restoredWithUnknownGap(t, "delete")
	worker := n.Worker(id, 2)
	worker.Lease(0)
	shardtest.WantRecords(t, "the jobs", worker.Credit(10), shardtest.Records(1, 0, 2))
	worker.Ack(1, 0, 2)
	worker.Wait(time.Second)
	worker.WantState(5, 5, 0, 0, 0, 0)
}
