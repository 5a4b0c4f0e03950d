package queue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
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

// produce stores a batch with one record for each character of records. A lowercase letter sets the
// record's key, a digit sets its priority, and a dot sets neither. An uppercase letter sets the key
// to the lowercase letter and the priority to 1.
func produce(n *shardtest.Node, id core.PartitionID, codec proto.Codec, records string) {
	n.T.Helper()
	r := n.ProduceBatch(id, jobBatch(n, codec, records))
	n.Send(&r)
	if responses := n.Worker(id, 1).RunUntilIdle(); len(responses) != 1 || responses[0].Err != nil {
		n.T.Fatalf("%+v", responses)
	}
}

func wantOffsets(t *testing.T, what string, got []shardtest.Delivered, want ...int64) {
	t.Helper()
	var offsets []int64
	for _, d := range got {
		offsets = append(offsets, d.Offset)
	}
	if !slices.Equal(offsets, want) {
		t.Fatalf("%s: delivered were %v, want %v", what, offsets, want)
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
	wantOffsets(t, "before", w.Credit(2), 0, 1)
	alter(n, "paused=true")
	wantOffsets(t, "paused", w.Credit(2))
	w.Ack(1, 0, 2)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	wantOffsets(t, "after a power cut", append(w.Credit(2), w.Wait(time.Minute)...))
	if hold := w.Describe().Hold; hold != proto.QueueHoldPaused {
		t.Fatalf("it is held by %v", hold)
	}
	w.Disconnect()
	alter(n, "paused=false")
	w.Lease(-1)
	wantOffsets(t, "resumed", w.Credit(2), 2, 3)
}

// jobBatch returns the batch that produce stores.
func jobBatch(n *shardtest.Node, codec proto.Codec, records string) proto.Batch {
	var b proto.BatchBuilder
	if b.Reset(codec); strings.ContainsAny(records, "123AB") {
		b.UseAttributes()
	}
	for _, c := range []byte(records) {
		r := proto.Record{Timestamp: n.Clock.Wall / 1e6, Value: []byte("a value of some length")}
		if c >= 'a' {
			r.Key = []byte{c}
		} else if c >= 'A' {
			r.Key = []byte{c - 'A' + 'a'}
			r.Headers = (&proto.Attributes{Priority: 1}).AppendHeaders(nil, nil)
		} else if c != '.' {
			r.Headers = (&proto.Attributes{Priority: c - '0'}).AppendHeaders(nil, nil)
		}
		if err := b.Append(&r); err != nil {
			n.T.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		n.T.Fatal(err)
	}
	return batch
}
