package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// receipt returns an outcome for the first attempt of a job that was handed off.
func receipt(outcome proto.Settlement, offset int64, token uint64) proto.SettledRange {
	r := shardtest.Outcome(outcome, 1, offset, offset+1)
	if r.FencingToken = token; outcome == proto.SettlementExtend {
		r.DelayMs = 600_000
	}
	return r
}

func TestAHandedOffLeaseOutlastsItsGatewayAndTheBroker(t *testing.T) {
	for _, attempts := range []string{"durable", "relaxed"} {
		for _, crash := range []bool{false, true} {
			queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
				n, id := shardtest.NewQueue(t, 5, append(settings, "queue.attempts", attempts)...)
				gateway := n.Worker(id, 1)
				gateway.Lease(0)
				gateway.Credit(5)
				for offset := range int64(4) { // the last job is not handed off
					gateway.MustSettle(receipt(proto.SettlementExtend, offset, 7))
				}
				if gateway.Disconnect(); crash {
					shardtest.PowerLoss(n)
				}
				other := n.Worker(id, 2)
				other.Lease(-1)
				queuetest.WantOffsets(t, "without the gateway", append(other.Credit(10), other.Wait(10*time.Second)...), 4)
				other.MustSettle(shardtest.Outcome(proto.SettlementAck, other.Describe().Blockers[4].Attempt, 4, 5))
				queuetest.WantOffsets(t, "halfway through the leases", other.Wait(5*time.Minute))
				if b := other.Describe().Blockers[0]; b.MemberID != gateway.Name || b.Attempt != 1 {
					t.Errorf("got %+v, want the gateway's lease", b)
				}
				for w, token := range map[*shardtest.Worker]uint64{gateway: 6, other: 7} {
					if results, _ := w.TrySettle(receipt(proto.SettlementAck, 0, token)); results[0].Settled != 0 {
						t.Errorf("%s acked the job with token %d", w.Name, token)
					}
				}
				gateway.MustSettle(receipt(proto.SettlementAck, 0, 7), receipt(proto.SettlementExtend, 1, 7))
				other.Disconnect()
				shardtest.PowerLoss(n)
				other = n.Worker(id, 3)
				other.Wait(6 * time.Minute)
				if d := other.Describe(); d.LowOffset != 1 || d.Leased != 1 {
					t.Errorf("got %+v, want only the extended lease to last", d)
				}
				gateway.MustSettle(receipt(proto.SettlementRelease, 1, 7))
				other.Lease(-1)
				shardtest.WantRecords(t, "in the end", other.Credit(3),
					append(shardtest.Records(1, 1, 2), shardtest.Records(2, 2, 4)...))
			})
		}
	}
}

// The release is merged with that of the previous job, and must not be sorted before the hand-off.
func TestAReleaseInTheSameFrameEndsAHandedOffLease(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	for _, r := range []proto.SettledRange{receipt(proto.SettlementExtend, 1, 7),
		shardtest.Outcome(proto.SettlementRelease, 1, 0, 2)} {
		request := w.Request(mail.RequestSettle)
		request.Body = &mail.Settle{Group: "g", Member: w.Name, Ranges: []proto.SettledRange{r}}
		n.Send(&request)
	}
	w.RunUntilIdle()
	shardtest.PowerLoss(n)
	w.Lease(-1)
	shardtest.WantRecords(t, "after the restart", w.Credit(2), shardtest.Records(1, 0, 2))
}

func TestAGatewayThatLeavesCleanlyKeepsItsHandedOffLeases(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	gateway, other := n.Worker(id, 1), n.Worker(id, 2)
	gateway.Lease(0)
	gateway.Credit(2)
	gateway.MustSettle(receipt(proto.SettlementExtend, 0, 7))
	r := gateway.Request(mail.RequestUnlease)
	r.Partition, r.Body = 0, mail.ReleaseLeases{}
	n.Owner(id).Receive(&r)
	gateway.Disconnect()
	other.Lease(-1)
	queuetest.WantOffsets(t, "after the gateway left", append(other.Credit(5), other.Wait(time.Second)...), 1, 2, 3, 4)
	gateway.MustSettle(receipt(proto.SettlementAck, 0, 7))
}
