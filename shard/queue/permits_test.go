package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// team is a test node with two shards and four partitions. Each partition has a backlog and one
// worker with ample credit.
type team struct {
	*shardtest.Node
	workers []*shardtest.Worker
}

func newTeam(t *testing.T, settings ...string) *team {
	m := &team{Node: shardtest.New(t, 2)}
	m.Groups()
	topic := m.Create("jobs", 4)
	m.One(m.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue,
		MemberID: "m", SessionTimeoutMs: 300_000, RebalanceTimeoutMs: 300_000,
		Topics: []string{"jobs"}}))
	alter(m.Node, settings...)
	for i, p := range topic.Partitions {
		shardtest.ProduceN(m.Node, p.ID, 2, 100, 1)
		w := m.Worker(p.ID, uint32(i+1))
		w.Lease(0)
		queuetest.WantOffsets(t, "from a new limiter", w.Credit(1000))
		m.workers = append(m.workers, w)
	}
	m.pass(limit.WarmUp + limit.Burst)
	return m
}

func (m *team) pass(d time.Duration) {
	for ; d > 0; d -= 5 * time.Millisecond {
		m.Clock.Advance(5 * time.Millisecond)
		m.RunUntilIdle()
		responses := m.Responses()
		for _, w := range m.workers {
			responses = w.Take(responses)
		}
	}
}

// settle applies one outcome to all leased records.
func (m *team) settle(outcome proto.Settlement) {
	for _, w := range m.workers {
		for _, d := range w.NewDeliveries() {
			if d.Attempt > 1 && outcome == proto.SettlementNack {
				m.T.Fatalf("%+v is tried again while everything fails", d)
			}
			r := w.Request(mail.RequestSettle)
			r.Body = &mail.Settle{Group: "g", Member: w.Name, Ranges: []proto.SettledRange{
				shardtest.Outcome(outcome, d.Attempt, d.Offset, d.Offset+1)}}
			m.Send(&r)
		}
	}
	m.pass(time.Millisecond)
}

func (m *team) wantLeased(least, most int, hold proto.QueueHold) {
	m.T.Helper()
	leased := 0
	for _, w := range m.workers {
		leased += len(w.Got)
	}
	if got := m.workers[0].Describe().Hold; leased < least || leased > most || got != hold {
		m.T.Fatalf("%d are leased, held by %v; want %d to %d, by %v", leased, got, least, most,
			hold)
	}
}

func TestInFlightLimitAppliesAcrossPartitions(t *testing.T) {
	m := newTeam(t, "max.in.flight=7")
	m.pass(2 * limit.ReportTimeout)
	m.wantLeased(7, 7, proto.QueueHoldConcurrency)
	alter(m.Node, "max.in.flight=1")
	for range 8 {
		m.settle(proto.SettlementAck)
		m.wantLeased(1, 1, proto.QueueHoldConcurrency)
	}
	for i, w := range m.workers {
		if d := w.Describe(); d.HighOffset < 3 {
			t.Errorf("partition %d has not had its turns: %+v", i, d)
		}
	}
}

func TestAnUnclaimedJobCountsAsInFlightAsLongAsAfterAFailover(t *testing.T) {
	m := newTeam(t, "max.in.flight=1")
	for _, w := range m.workers {
		m.Owner(w.ID).Parts(w.ID).Queue.ByName()["g"].TakeOverFromItself()
	}
	m.pass(limit.HandoverTime - limit.Burst)
	m.wantLeased(1, 1, proto.QueueHoldConcurrency)
	m.pass(2 * limit.ReportInterval)
	m.wantLeased(2, 2, proto.QueueHoldConcurrency)
}

func TestRateLimitAppliesAcrossPartitions(t *testing.T) {
	m := newTeam(t, "max.rate=100")
	m.settle(proto.SettlementAck)
	m.pass(3 * time.Second)
	m.wantLeased(295, 306, proto.QueueHoldRate)
}

func TestOnlyADeclinedJobIsExemptFromTheRateLimit(t *testing.T) {
	m := newTeam(t, "max.rate=1/h")
	for range 3 {
		m.wantLeased(1, 1, proto.QueueHoldRate)
		m.settle(proto.SettlementDecline)
		m.pass(time.Second)
	}
	m.wantLeased(1, 1, proto.QueueHoldRate)
	m.settle(proto.SettlementRelease)
	m.pass(time.Second)
	m.wantLeased(0, 0, proto.QueueHoldRate)
}

func TestASlowRateCanBeRaisedAtOnce(t *testing.T) {
	m := newTeam(t, "max.rate=30/m")
	m.wantLeased(1, 1, proto.QueueHoldRate)
	m.pass(4 * time.Second)
	m.wantLeased(3, 3, proto.QueueHoldRate)
	alter(m.Node, "max.rate=1/h")
	m.pass(4 * time.Second)
	m.wantLeased(4, 4, proto.QueueHoldRate)
	alter(m.Node, "max.rate=10")
	m.pass(time.Second)
	m.wantLeased(12, 15, proto.QueueHoldRate)
}

func TestBreakerOpensAndCloses(t *testing.T) {
	m := newTeam(t, "max.in.flight=10", "breaker.failure.percent=50", "breaker.pause.ms=2s")
	m.settle(proto.SettlementNack)
	m.wantLeased(10, 10, proto.QueueHoldConcurrency)
	m.settle(proto.SettlementNack)
	for range 8 { // more than a record's attempts
		m.settle(proto.SettlementNack)
		m.pass(1900 * time.Millisecond)
		m.wantLeased(0, 0, proto.QueueHoldBreaker)
		m.pass(500 * time.Millisecond)
		m.wantLeased(1, 1, proto.QueueHoldBreaker)
	}
	m.settle(proto.SettlementAck)
	m.wantLeased(10, 10, proto.QueueHoldConcurrency)
}

func TestBreakerStaysOpenThroughPowerLosses(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, the former leader's leases count for a while")
	m := newTeam(t, "max.in.flight=20", "breaker.failure.percent=50", "breaker.pause.ms=2s")
	restart := func() {
		shardtest.PowerLoss(m.Node)
		for _, w := range m.workers {
			w.NewDeliveries()
			w.Lease(-1)
			w.Credit(1000)
		}
		m.pass(1500 * time.Millisecond)
	}
	m.settle(proto.SettlementNack)
	for range 3 {
		m.settle(proto.SettlementNack)
		restart()
		m.wantLeased(0, 0, proto.QueueHoldBreaker)
		m.pass(time.Second)
		m.wantLeased(1, 1, proto.QueueHoldBreaker)
	}
	m.settle(proto.SettlementAck)
	m.pass(time.Second)
	restart()
	m.wantLeased(20, 20, proto.QueueHoldConcurrency)
}
