package pulsemq

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// A partition moves to another broker while the last one has not answered yet that it leases from
// it. Its answer, when it comes, is none for the new one, which would else wait for ever for what
// the last connection has left behind.
func TestQueueResumesWithTheNewLeader(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	q := queueConsumer(t, client)
	m, err := q.Poll(within(t))
	if err != nil {
		t.Fatal(err)
	}
	q.mu.Lock()
	part := &queuePart{consumer: q, partitionBase: partitionBase{topic: "moved", id: [16]byte{1}}}
	q.parts[part.key()] = part
	q.setAdrift(part.topicPartition(),
		&QueueOutcome{consumer: q, over: true,
			message: &QueueMessage{consumer: q, until: time.Now().Add(time.Hour)}})
	begin := func(node uint32) *leasing {
		return newLeasing(q, subscription{subscriber: &q.subscriber, node: node,
			conn: m.lease.conn, id: 1 << 40, asking: true, done: make(chan struct{}),
			parts: map[proto.TopicPartition]readPartition{}})
	}
	old, now := begin(8), begin(9)
	old.lease(part)
	first := []asked{{part, part.serial}}
	old.reject(first[0], ErrNotLeader)
	now.lease(part)
	second := []asked{{part, part.serial}}
	q.mu.Unlock()
	response := (&proto.LeaseResponse{Subscription: 1 << 40}).AppendTo(nil)
	old.onResponse(response, nil, first)
	q.mu.Lock()
	if len(q.adrift[part.topicPartition()]) != 1 {
		t.Error("the last leader has taken what the new one is to get")
	}
	if now.credit() != 0 {
		t.Error("there is credit before what was left behind goes on")
	}
	q.mu.Unlock()
	now.onResponse(response, nil, second)
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.open == 0 {
		t.Error("the new leader gets no credit")
	}
}

// A partition that is taken off before the broker was asked for it leaves nothing to wait for.
func TestQueuePartitionRemovedBeforeItResumes(t *testing.T) {
	q := &QueueConsumer{pace: pace{credit: 1, least: 1}}
	part := &queuePart{partitionBase: partitionBase{topic: "jobs", id: [16]byte{1}}}
	q.setAdrift(part.topicPartition(), &QueueOutcome{consumer: q})
	l := newLeasing(q, subscription{asking: true, done: make(chan struct{}),
		parts: map[proto.TopicPartition]readPartition{}})
	l.lease(part)
	if l.credit() != 0 {
		t.Error("there is credit before what was left behind goes on")
	}
	l.unlease(part)
	if l.credit() != 1 {
		t.Error("nothing is left to wait for, and there is no credit")
	}
}

// idleLeasing returns a subscription that sends nothing, because its earlier requests are pending.
func idleLeasing(q *QueueConsumer, tp proto.TopicPartition) *leasing {
	l := newLeasing(q, subscription{asking: true, done: make(chan struct{}), parts: map[proto.TopicPartition]readPartition{}})
	l.settlers[tp] = &settler{leasing: l, partition: tp, sent: []*QueueOutcome{{}}}
	return l
}

// A broker rejects an ack with NOT_LEADER while the partition waits to be added to it again. The
// broker's other partitions must still get credit.
func TestQueueLeaderChangesBeforeThePartitionIsAdded(t *testing.T) {
	q := &QueueConsumer{pace: pace{credit: 1, least: 1}}
	q.client, q.backoff = new(Client), groupRetry
	part := &queuePart{consumer: q, partitionBase: partitionBase{topic: "jobs", id: [16]byte{1}}}
	q.parts = map[partKey]*queuePart{part.key(): part}
	q.scheduler = newScheduler()
	q.scheduler.end()
	tp := part.topicPartition()
	q.setAdrift(tp, &QueueOutcome{consumer: q})
	l := idleLeasing(q, tp)
	l.lease(part)
	l.leaderChanged(tp, nil, ErrNotLeader)
	if n := l.credit(); n != 1 {
		t.Errorf("the credit is %d, want 1", n)
	}
}

// A job is being resumed at one broker when the leader changes again, and its ack goes to the new
// leader. The first broker's other partitions must get credit once it responds.
func TestQueueLeaderChangesWhileAJobIsResumed(t *testing.T) {
	q := &QueueConsumer{pace: pace{credit: 1, least: 1}}
	q.client = connect(t, fake(t, 1))
	var tp proto.TopicPartition
	first, second := idleLeasing(q, tp), idleLeasing(q, tp)
	m := &QueueMessage{consumer: q}
	extension := &QueueOutcome{consumer: q, message: m, outcome: proto.SettlementExtend, resumes: true}
	q.setAdrift(tp, extension)
	first.resume(tp)
	first.settlers[tp].sent, first.settlers[tp].waiting = []*QueueOutcome{extension}, nil

	m.settled = true
	ack := &QueueOutcome{consumer: q, message: m, outcome: proto.SettlementAck}
	first.settle(tp, ack)
	first.leaderChanged(tp, nil, ErrNotLeader)
	second.resume(tp)
	extension.finish(ErrLeaseLost)
	if first.credit() != 1 || second.credit() != 0 {
		t.Errorf("the brokers' credit is %d and %d before the ack is confirmed, want 1 and 0", first.credit(), second.credit())
	}
	ack.finish(nil)
	if n := second.credit(); n != 1 {
		t.Errorf("the second broker's credit is %d after the ack is confirmed, want 1", n)
	}
}

// A job is acked while the extension that resumes it waits to be resent. The ack replaces that extension.
func TestQueueCreditWaitsForTheAckThatReplacesAnExtension(t *testing.T) {
	q := &QueueConsumer{pace: pace{credit: 1, least: 1}}
	q.client = connect(t, fake(t, 1))
	var tp proto.TopicPartition
	l, m := idleLeasing(q, tp), &QueueMessage{consumer: q}
	q.setAdrift(tp, &QueueOutcome{consumer: q, message: m, outcome: proto.SettlementExtend, resumes: true})
	l.resume(tp)

	m.settled = true
	ack := &QueueOutcome{consumer: q, message: m, outcome: proto.SettlementAck}
	l.settle(tp, ack)
	if n := l.credit(); n != 0 {
		t.Errorf("the credit is %d before the ack is confirmed, want 0", n)
	}
	ack.finish(nil)
	if n := l.credit(); n != 1 {
		t.Errorf("the credit is %d after the ack is confirmed, want 1", n)
	}
}

// An outage shortens the rest of a job's last lease, and an explicit extension during it lengthens that.
func TestQueueReclaimsALastLeaseUntilItsCurrentEnd(t *testing.T) {
	client := connect(t, fake(t, 1))
	for _, atDisconnect := range []time.Duration{time.Second, time.Hour} {
		q := &QueueConsumer{pace: pace{credit: 1, least: 1}}
		q.client = client
		var tp proto.TopicPartition
		m := &QueueMessage{consumer: q, lastLease: true, until: time.Now().Add(10 * time.Minute)}
		extension := &QueueOutcome{consumer: q, message: m, outcome: proto.SettlementExtend, resumes: true,
			delay: millis(atDisconnect)}
		q.setAdrift(tp, extension)
		idleLeasing(q, tp).resume(tp)
		if got := time.Duration(extension.delay) * time.Millisecond; got.Round(time.Minute) != 10*time.Minute {
			t.Errorf("with %v left at the disconnect, the lease was reclaimed for %v, want 10m", atDisconnect, got)
		}
	}
}
