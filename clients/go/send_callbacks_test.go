package pulsemq

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestEachCallbackOfALargeBatchGetsItsOwnResult(t *testing.T) {
	const messages = 3*callbackRunMax + 10
	c := fake(t, 1)
	c.Create("t", 1)
	ctx := within(t)
	sending, sent := context.WithCancel(ctx)
	defer sent()
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		if request.Command() == proto.CommandProduce {
			<-sending.Done() // the other messages gather in one batch meanwhile
		}
		return fakebroker.Fault{}
	})
	p := producer(t, connect(t, c), ProducerLinger(10*time.Second))
	type delivered struct{ message, offset, millis int64 }
	var got, want []delivered
	for i := range int64(messages) {
		var done func(Result, error)
		if i%7 != 0 {
			want = append(want, delivered{i, i, 1000 + i})
			done = func(r Result, _ error) { got = append(got, delivered{i, r.Offset, r.Timestamp.UnixMilli()}) }
		}
		if err := p.SendAsync(ctx, &Message{Topic: "t", Timestamp: time.UnixMilli(1000 + i)}, done); err != nil {
			t.Fatal(err)
		}
	}
	sent()
	if err := p.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the callbacks got %v; want %v", got, want)
	}
	if _, buffered := p.Buffered(); buffered != 0 {
		t.Errorf("%d messages still count against the buffer; want 0", buffered)
	}
}

func TestResultsFindTheirDuplicatesFromAnyPosition(t *testing.T) {
	all := batchResults{first: Result{Offset: 100}}
	all.dropped = []proto.DuplicateRecord{{Position: 1, Offset: 7}, {Position: 3, Offset: 9}}
	want := []int64{100, 7, 102, 9, 104}
	for base := range want {
		results := all // each run of callbacks has its own copy
		for i := base; i < len(want); i++ {
			if r := results.at(i, 0); r.Offset != want[i] || r.Duplicate != (want[i] < 100) {
				t.Errorf("from position %d on, record %d has the result %+v; want offset %d", base, i, r, want[i])
			}
		}
	}
}
