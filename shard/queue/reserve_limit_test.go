package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestDelayedSettlesCountTowardTheLimit(t *testing.T) {
	w, p := newHolder(t)
	mustHold(w, p, queuetest.Acks(1, 0, 2))
	waiting := w.N.Owner(w.ID).Parts(w.ID).Queue.Settles()
	*waiting = queue.SettleRangesWaitMax - 1
	for offset := range int64(2) {
		w.N.Send(new(settleRequest(w, nil, shardtest.Outcome(proto.SettlementReject, 1, offset, offset+1))))
	}
	responses := w.RunUntilIdle()
	if len(responses) != 1 {
		t.Fatalf("got %+v, want only the second request's response", responses)
	}
	shardtest.WantCode(t, responses[0].Err, proto.CodeOverloaded)
	p.Abort()
	if responses := w.RunUntilIdle(); len(responses) != 1 || responses[0].Err != nil ||
		responses[0].Body.(*proto.SettleResponse).Ranges[0].Dead != 1 {
		t.Fatalf("got %+v, want one dead job", responses)
	}
	if want := queue.SettleRangesWaitMax - 1; *waiting != want {
		t.Errorf("%d ranges are counted as waiting, want %d", *waiting, want)
	}
}
