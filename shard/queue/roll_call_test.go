package queue_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// restartScene is a queue whose workers are members of their group.
type restartScene struct {
	*shardtest.Node
	busy, idle *shardtest.Worker // only busy has leased jobs 0 and 1
	busyEpoch  int64
}

func newRestartScene(t *testing.T, settings ...string) *restartScene {
	n, id := shardtest.NewQueue(t, 0, settings...)
	n.Groups()
	s := &restartScene{Node: n, busy: n.Worker(id, 1), idle: n.Worker(id, 2)}
	s.busyEpoch = s.join(s.busy.Name, "jobs")
	s.join(s.idle.Name, "jobs")
	shardtest.ProduceN(n, id, 1, 2, 10)
	s.busy.Lease(0)
	shardtest.WantRecords(t, "the first attempt", s.busy.Credit(2), shardtest.Records(1, 0, 2))
	return s
}

func (s *restartScene) join(member, topic string) (epoch int64) {
	s.T.Helper()
	a := s.One(s.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue, MemberID: member,
		SessionTimeoutMs: 120_000, RebalanceTimeoutMs: 120_000, Topics: []string{topic}}))
	if a.Err != nil {
		s.T.Fatal(a.Err)
	}
	return a.Body.(*proto.JoinGroupResponse).MemberEpoch
}

// restart cuts the power, and returns the jobs that the idle worker gets as soon as it is back.
func (s *restartScene) restart(outage time.Duration) []shardtest.Delivered {
	s.Clock.Advance(outage)
	s.Crash(7, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	s.reconnect(s.idle)
	return s.idle.Credit(10)
}

func (s *restartScene) reconnect(w *shardtest.Worker) {
	w.Conn.Serial++
	w.Lease(0)
}

func TestARestartRepeatsNoJobOfAWorkerThatReturns(t *testing.T) {
	for _, lease := range []string{"2s", "30s", "10m"} {
		for _, backoff := range []string{"0", "1s"} {
			for _, delay := range []time.Duration{0, 1500 * time.Millisecond, 4 * time.Second, 9 * time.Second} {
				for _, reportsOffsets := range []bool{false, true} {
					if lease == "2s" && delay > 5*time.Second {
						continue
					}
					t.Run(fmt.Sprint(lease, " ", backoff, " ", delay, " ", reportsOffsets), func(t *testing.T) {
						s := newRestartScene(t, "queue.ack.timeout.ms", lease, "queue.backoff.ms", backoff)
						if reportsOffsets {
							s.idle.ReceivedEnd, s.busy.ReceivedEnd = 1, 2
						}
						got := append(s.restart(time.Second), s.idle.Wait(delay)...)
						s.reconnect(s.busy)
						got = append(got, s.idle.Wait(800*time.Millisecond)...) // a slow round trip
						shardtest.WantRecords(t, "while their worker was returning", got, nil)
						s.busy.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1),
							shardtest.Outcome(proto.SettlementExtend, 1, 1, 2))
						shardtest.WantRecords(t, "after it has claimed them", s.idle.Wait(1500*time.Millisecond), nil)
						s.busy.Ack(1, 1, 2)
					})
				}
			}
		}
	}
}

func TestASecondRestartWaitsForTheWorkerAgain(t *testing.T) {
	s := newRestartScene(t)
	got := append(s.restart(0), s.idle.Wait(3*time.Second)...)
	got = append(got, s.restart(time.Second)...)
	shardtest.WantRecords(t, "without their worker", append(got, s.idle.Wait(9*time.Second)...), nil)
}

func TestNewJobsDoNotWaitForAMissingWorker(t *testing.T) {
	s := newRestartScene(t)
	shardtest.PowerLoss(s.Node)
	shardtest.ProduceN(s.Node, s.idle.ID, 1, 1, 10)
	s.reconnect(s.idle)
	shardtest.WantRecords(t, "a new job", s.idle.Credit(10), shardtest.Records(1, 2, 3))
}

func TestAHeldJobCountsAsRetrying(t *testing.T) {
	s := newRestartScene(t)
	s.restart(0)
	s.idle.WantState(0, 2, 0, 0, 2, 0)
	s.idle.MustSettle(shardtest.Outcome(proto.SettlementRetry, 0, 0, 2))
	shardtest.WantRecords(t, "after a manual retry", s.idle.Wait(100*time.Millisecond), shardtest.Records(2, 0, 2))
}

// A declined job comes back with the same attempt number, so only the lease's holder distinguishes the two deliveries.
func TestAResentDeclineDoesNotEndAnotherWorkersLease(t *testing.T) {
	for _, outcome := range []proto.Settlement{proto.SettlementDecline, proto.SettlementRelease} {
		s, giveBack := newRestartScene(t), shardtest.Outcome(outcome, 1, 0, 2)
		s.busy.MustSettle(giveBack)
		s.idle.Lease(0)
		shardtest.WantRecords(t, "the second delivery", s.idle.Credit(2), shardtest.Records(1, 0, 2))
		s.busy.Disconnect()
		s.reconnect(s.busy)
		results, err := s.busy.TrySettle(giveBack)
		if err != nil || results[0].Error.Code != proto.CodeLeaseLost {
			t.Fatalf("a resent %v got %+v and %v, want LEASE_LOST", outcome, results, err)
		}
		s.idle.Ack(1, 0, 2)
	}
}

func TestTheWaitForAMissingWorkerIsBounded(t *testing.T) {
	for lease, wait := range map[string]time.Duration{"1s": 5 * time.Second, "7s": 7 * time.Second, "1h": 10 * time.Second} {
		s := newRestartScene(t, "queue.ack.timeout.ms", lease)
		got := append(s.restart(0), s.idle.Wait(wait-500*time.Millisecond)...)
		shardtest.WantRecords(t, "too early with a lease of "+lease, got, nil)
		shardtest.WantRecords(t, "in time with a lease of "+lease, s.idle.Wait(600*time.Millisecond), shardtest.Records(2, 0, 2))
	}
}

func TestTheWaitEndsWhenTheMissingWorkerLeaves(t *testing.T) {
	s := newRestartScene(t)
	s.restart(0)
	if a := s.One(s.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: s.busy.Name, MemberEpoch: s.busyEpoch})); a.Err != nil {
		t.Fatal(a.Err)
	}
	shardtest.WantRecords(t, "after it has left", s.idle.Wait(2500*time.Millisecond), shardtest.Records(2, 0, 2))
}

// The broker failed after it had stored the lease of job 1, which never reached its worker.
func TestAJobThatReachedNoWorkerDoesNotWait(t *testing.T) {
	for name, c := range map[string]struct {
		idleEnd     int64
		otherMember bool
		atOnce      []shardtest.Delivered
		later       []shardtest.Delivered
	}{
		"all workers report their offsets": {idleEnd: 1, atOnce: shardtest.Records(2, 1, 2), later: shardtest.Records(2, 0, 1)},
		"one has an older SDK":             {later: shardtest.Records(2, 0, 2)},
		"a member lacks the partition":     {idleEnd: 1, otherMember: true, later: shardtest.Records(2, 0, 2)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRestartScene(t, "queue.backoff.ms", "1s")
			if c.otherMember {
				s.join("other", "elsewhere")
			}
			s.idle.ReceivedEnd, s.busy.ReceivedEnd = c.idleEnd, 1
			shardtest.WantRecords(t, "before all workers are back", s.restart(0), nil)
			s.busy.Conn.Serial++
			r := s.busy.Request(mail.RequestLease)
			r.Body = &mail.Lease{Group: "g", Member: s.busy.Name, Owner: 1, ReceivedEnd: 1}
			s.Send(&r)
			s.idle.RunUntilIdle()
			shardtest.WantRecords(t, "at once", s.idle.NewDeliveries(), c.atOnce)
			shardtest.WantRecords(t, "unclaimed", s.idle.Wait(1100*time.Millisecond), c.later)
		})
	}
}

func TestWorkersThatAreBackDoNotShortenABackoff(t *testing.T) {
	s := newRestartScene(t, "queue.backoff.ms", "5s")
	s.restart(0)
	s.reconnect(s.busy)
	shardtest.WantRecords(t, "during the backoff", s.idle.Wait(4*time.Second), nil)
	shardtest.WantRecords(t, "after it", s.idle.Wait(1100*time.Millisecond), shardtest.Records(2, 0, 2))
}
