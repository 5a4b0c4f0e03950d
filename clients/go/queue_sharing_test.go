package pulsemq

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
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
