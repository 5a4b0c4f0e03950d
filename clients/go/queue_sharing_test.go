package pulsemq

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// busyWorker returns a worker with a concurrency of 1 and a job from each of three brokers. It has just
// started the first job.
func busyWorker(now time.Time, features ...string) (q *QueueConsumer, brokers []*leasing, running *QueueMessage) {
	q = &QueueConsumer{pace: pace{credit: 1, least: 1}, all: map[*leasing]struct{}{}, polled: now}
	q.subscriptions = map[uint32]*subscription{}
	for node := range uint32(3) {
		l := idleLeasing(q, proto.TopicPartition{})
		l.node, l.conn = node, &conn.Conn{Hello: &proto.HelloResponse{Features: features}}
		m := &QueueMessage{consumer: q, lease: l, arrived: now}
		q.all[l], q.subscriptions[node], l.held[m] = struct{}{}, &l.subscription, struct{}{}
		q.ready, brokers = append(q.ready, m), append(brokers, l)
	}
	return q, brokers, q.next()
}

func TestABusyWorkerDeclinesItsSurplus(t *testing.T) {
	now := time.Now()
	q, brokers, _ := busyWorker(now, proto.FeatureDecline)
	if q.rest(now.Add(paceAhead - 1)); q.room() != -2 {
		t.Fatalf("the room is %d within the horizon, want -2", q.room())
	}
	q.rest(now.Add(paceAhead))
	for _, l := range brokers[1:] {
		if sent := l.settlers[proto.TopicPartition{}].waiting; len(sent) != 1 || sent[0].outcome != proto.SettlementDecline {
			t.Errorf("broker %d got the outcomes %v, want a decline", l.node, sent)
		}
		if credit := l.credit(); credit != 0 {
			t.Errorf("the busy worker grants broker %d a credit of %d", l.node, credit)
		}
	}
}

func TestAWorkerKeepsTheJobsOfOlderBrokers(t *testing.T) {
	now := time.Now()
	q, _, _ := busyWorker(now)
	if q.rest(now.Add(time.Second)); q.room() != -2 {
		t.Errorf("the room is %d, want -2", q.room())
	}
}

func TestBrokersWithDeclinedJobsTakeTurns(t *testing.T) {
	now := time.Now()
	q, brokers, running := busyWorker(now, proto.FeatureDecline)
	q.rest(now.Add(paceAhead))
	running.lease.drop(running)
	for turn, want := range [][]int{{0, 0, 1}, {0, 1, 0}, {1, 1, 1}} {
		var got []int
		for _, l := range brokers {
			got = append(got, l.sharedCredit(1, now.Add(time.Second+time.Duration(turn)*paceAhead/4)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the credits in turn %d are %v, want %v", turn, got, want)
		}
	}
}

// A program may collect a job from each broker before it acks any.
func TestAFullWorkerThatPollsGetsMoreJobs(t *testing.T) {
	now := time.Now()
	q, brokers, _ := busyWorker(now, proto.FeatureDecline)
	q.rest(now.Add(paceAhead))
	q.ready, q.polls = nil, 1
	for node, want := range []int{0, 1, 1} {
		if credit := brokers[node].credit(); credit != want {
			t.Errorf("broker %d gets a credit of %d, want %d", node, credit, want)
		}
	}
}

func TestQuickJobsKeepAFixedPrefetchAtEachBroker(t *testing.T) {
	now := time.Now()
	q, brokers, running := busyWorker(now, proto.FeatureDecline)
	q.pace.fixed = 1
	for range 2 * paceAfter {
		now = now.Add(time.Millisecond)
		q.pace.handled(&QueueMessage{arrived: now.Add(-time.Millisecond)}, now)
	}
	running.lease.drop(running)
	if credit := brokers[0].credit(); credit != 1 {
		t.Errorf("the credit is %d while the jobs of other brokers wait, want 1", credit)
	}
	q.next()
	if q.rest(now.Add(paceAhead)); q.room() != 0 {
		t.Errorf("the room is %d after a stall, want 0", q.room())
	}
}

// Two brokers have endless backlogs of long jobs. The first job to arrive runs, and the other is declined.
func TestASlowerBrokerIsNotStarved(t *testing.T) {
	const rounds = 100
	for _, slower := range []time.Duration{0, 30 * time.Millisecond, 200 * time.Millisecond, turnDelayMax} {
		var s sharing
		var ran [2]int
		now := time.Now()
		for range rounds {
			var arrivals [2]time.Time // zero without credit
			delays, first := [2]time.Duration{0, slower}, -1
			for ; first < 0 || now.Before(arrivals[first]); now = now.Add(time.Millisecond) {
				s.beginTurn(now, 0)
				for node, delay := range delays {
					if arrivals[node].IsZero() && s.mayGrant(uint32(node), now) {
						arrivals[node] = now.Add(delay + time.Millisecond)
						if first < 0 || arrivals[node].Before(arrivals[first]) {
							first = node
						}
					}
				}
			}
			ran[first]++
			now = now.Add(time.Minute)
			for node, arrival := range arrivals {
				if !arrival.IsZero() && node != first {
					s.declined(uint32(node), now)
					s.confirmed(uint32(node), delays[node])
				}
			}
		}
		if min(ran[0], ran[1]) < rounds/3 {
			t.Errorf("with a broker that is %v slower, the worker ran %v jobs", slower, ran)
		}
	}
}

// Another worker takes the job that this one has declined, so that broker delivers nothing in its turn.
func TestATurnLastsAsLongAsTheBrokersDecline(t *testing.T) {
	for _, write := range []time.Duration{0, 800 * time.Millisecond} {
		inSilentCluster(t, true, func(s *silentCluster) {
			s.broker.Create("jobs", 2)
			s.broker.MoveLeader("jobs", 0, 1)
			s.broker.MoveLeader("jobs", 1, 2)
			var declined atomic.Bool
			s.broker.SetFault(func(m proto.Message) fakebroker.Fault {
				if r, ok := m.(*proto.SettleRequest); ok && r.Ranges[0].Outcome == proto.SettlementDecline {
					declined.Store(true)
					r.Ranges[0].Outcome = proto.SettlementAck
					return fakebroker.Fault{Lag: write}
				}
				return fakebroker.Fault{}
			})
			q, err := s.client.NewQueueConsumer("q", QueueTopics("jobs"))
			s.must(err)
			// Both brokers need credit first. A worker that already has a job grants none.
			time.AfterFunc(100*time.Millisecond, func() { store(s.broker, "jobs", 0, 1, CompressionNone, "first", "second") })
			job, err := q.Poll(within(s))
			s.must(err)
			time.Sleep(time.Second)
			store(s.broker, "jobs", 1, 1, CompressionNone, "x")
			time.Sleep(5 * time.Second)
			if !declined.Load() {
				s.Fatal("the busy worker did not decline the second broker's job")
			}
			began := time.Now()
			job.Ack()
			_, err = q.Poll(within(s))
			s.must(err)
			if turn := time.Since(began); turn < write+paceAhead/4 || turn > write+paceAhead {
				s.Errorf("the turn of a broker whose writes take %v lasted %v", write, turn)
			}
		})
	}
}
