package operate

import (
	"errors"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// replayAsReleasedSDK sends a job to the group "jobs" as four SDKs of 0.9 do, without marking the request.
func (q *guardedQueue) replayAsReleasedSDK(options ...pulsemq.ClientOption) error {
	return q.node.Connect(options...).Transact(q.ctx, func(tx *pulsemq.Tx) error {
		return tx.Send(&pulsemq.Message{Topic: "jobs", Key: []byte("a"), Value: []byte("1"), ReplayGroup: "jobs"})
	})
}

func TestTheBrokerRejectsAnSDKsReplayToAFullQueue(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(3)
	q.work("jobs", 3, 0)
	q.set("retention.bytes", "1MiB")
	replay := func(offset int64) error {
		_, err := q.client.Admin().ReplayDeadLetter(q.ctx, "jobs.dead", 0, offset, false)
		return err
	}
	processtest.Must(t, errors.Join(replay(0), replay(1)))
	if err := replay(2); !errors.Is(err, pulsemq.ErrInvalidRequest) || !strings.Contains(err.Error(), `workers of group "jobs"`) {
		t.Fatalf("got %v, want a rejection that names the group", err)
	}
	if waiting := countDeadLetters(t, q.client, pulsemq.DeadLetterWaiting); waiting != 1 {
		t.Errorf("%d dead letters are waiting, want the rejected one", waiting)
	}
	q.work("jobs", 0, 2)
	processtest.Must(t, replay(2))
}

func TestTheBrokerChecksAReplayThatIsNotMarked(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	for _, name := range []string{"pulsemq-python", "pulsectl", "admin-api"} {
		q.send("jobs", "a=2")
		if err := q.replayAsReleasedSDK(pulsemq.ClientName(name)); !errors.Is(err, proto.CodeInvalidRequest) {
			t.Errorf("%s: got the error %v, want a rejection", name, err)
		}
	}
}

func TestTheBrokerChecksTheGroupsThatPulsectlCannotSee(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.set("queue.groups", "jobs,audit")
	q.send("jobs", "a=1")
	q.work("audit", 0, 1)
	q.send("jobs", "b=1")
	q.work("jobs", 2, 0)
	shop := q.user("consume jobs", "join jobs")
	shop.Expect("dlq replay jobs.dead --execute", `1 (?s).*unfinished job at offset 1.*may not see.* 1 messages? replayed so far`)
	shop.Expect("dlq replay jobs.dead --execute --all-groups", `0 (?s).*Replayed 1 `)
}

// admitAll returns a replay whose guards have admitted all dead letters, and a function that sends them.
func (q *guardedQueue) admitAll() (r *Replay, send func() error) {
	r, err := NewReplay(q.ctx, q.client, ReplayOptions{Topic: "jobs.dead", Execute: true, Timeout: processtest.Patience})
	processtest.Must(q.t, err)
	s := r.states[0]
	processtest.Must(q.t, s.read(q.ctx, q.client, true, nil, func(l *DeadLetter) bool {
		processtest.Must(q.t, r.add(q.ctx, s, l))
		return true
	}))
	letters, _, err := r.admit(q.ctx, s, r.round)
	if processtest.Must(q.t, err); len(letters) != len(r.round) {
		q.t.Fatalf("%d of %d letters were admitted, want all", len(letters), len(r.round))
	}
	return r, func() error { return r.send(q.ctx, s, letters) }
}

func TestAReplaySkipsAValueThatArrivesAfterItsCheck(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.send("jobs", "a=1", "b=1", "c=1")
	q.work("jobs", 3, 0)
	r, send := q.admitAll()
	q.send("jobs", "b=2")
	processtest.Must(t, send())
	if keys := q.work("jobs", 0, 3); keys != "bac" || r.done.Records != 2 || r.done.Blocked != 1 {
		t.Errorf("got the keys %q and %+v, want a and c to be replayed and b to be blocked", keys, r.done)
	}
}

func TestAReplayStopsIfTheQueueFillsAfterItsCheck(t *testing.T) {
	q := newGuardedQueue(t)
	q.send("jobs", "a=1", "b=1")
	q.work("jobs", 2, 0)
	q.set("retention.bytes", "1MiB")
	r, send := q.admitAll()
	q.sendLarge(5)
	processtest.Must(t, send())
	if r.done.Records != 0 || r.done.Blocked != 2 || !strings.Contains(r.blockedBy.Error(), "retention.bytes") {
		t.Errorf("got %+v and the reason %v, want both messages to be blocked", r.done, r.blockedBy)
	}
}

func TestAReplayWaitsForWorkersAfterTheBrokerHasRejectedIt(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(1)
	q.work("jobs", 1, 0)
	q.set("retention.bytes", "1MiB")
	r, send := q.admitAll()
	q.sendLarge(3)
	worker := q.worker("jobs")
	job, err := worker.Poll(q.ctx)
	processtest.Must(t, err)
	s, sent := r.states[0], make(chan error, 1)
	if err := r.apply(q.ctx, s, r.round); r.brokerRejection(err) == nil {
		t.Fatalf("got %v, want the broker to find the queue full", err)
	}
	go func() { sent <- send() }()
	for range 3 {
		processtest.Must(t, job.Ack().Wait(q.ctx))
		job, err = worker.Poll(q.ctx)
		processtest.Must(t, err)
	}
	processtest.Must(t, errors.Join(<-sent, job.Ack().Wait(q.ctx), worker.Close(q.ctx)))
}
