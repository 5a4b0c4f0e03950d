package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// alter gives group "g" settings, each KEY=VALUE.
func alter(n *shardtest.Node, settings ...string) {
	n.T.Helper()
	r := &proto.AlterQueueRequest{Group: "g"}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		r.Set = append(r.Set, proto.TopicConfig{Key: key, Value: value})
	}
	for _, a := range n.Ask(mail.Request{Kind: mail.RequestAdmin, Body: r}) {
		if a.Err != nil || a.Batches != nil {
			n.T.Fatalf("%+v", a)
		}
	}
}

func settleAll(w *shardtest.Worker, outcome proto.Settlement, list []shardtest.Delivered) {
	w.N.T.Helper()
	for _, d := range list {
		w.MustSettle(shardtest.Outcome(outcome, d.Attempt, d.Offset, d.Offset+1))
	}
}

func TestPauseSurvivesAPowerLoss(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "before", w.Credit(2), 0, 1)
	alter(n, "paused=true")
	queuetest.WantOffsets(t, "paused", w.Credit(2))
	w.Ack(1, 0, 2)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	queuetest.WantOffsets(t, "after a power cut", append(w.Credit(2), w.Wait(time.Minute)...))
	if hold := w.Describe().Hold; hold != proto.QueueHoldPaused {
		t.Fatalf("it is held by %v", hold)
	}
	w.Disconnect()
	alter(n, "paused=false")
	w.Lease(-1)
	queuetest.WantOffsets(t, "resumed", w.Credit(2), 2, 3)
}
