package load

import (
	"context"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// A retried FETCH keeps the due time of its first attempt.
func TestRejectedFetchLatencyCountsFromTheFirstAttempt(t *testing.T) {
	b := newBench(t, 1, 0)
	f := NewFetcher(FetcherSpec{Connection: b.spec.Connection, Cursors: []*Cursor{{End: 10}},
		InFlight: 1})
	ended, cancel := context.WithCancel(t.Context())
	cancel() // it waits no real time
	b.now = 7
	for range 3 {
		f.send()
		if f.inFlight != 1 || f.spec.Cursors[0].due != 7 {
			t.Fatalf("%d requests are in flight, due since %d, want one since 7", f.inFlight,
				f.spec.Cursors[0].due)
		}
		f.onResponse(0)
		if err := f.onRejected(ended, &proto.Error{Code: proto.CodeOverloaded}, 0); err != nil {
			t.Fatal(err)
		}
		b.now += int64(time.Second)
	}
}

func TestFetcherGivesUpOnAFormerLeader(t *testing.T) {
	b := newBench(t, 1, 0)
	f := NewFetcher(FetcherSpec{Connection: b.spec.Connection, Cursors: []*Cursor{{End: 10}},
		InFlight: 1})
	ended, cancel := context.WithCancel(t.Context())
	cancel() // it waits no real time
	for _, wantError := range []bool{false, false, true} {
		f.send()
		f.onResponse(0)
		err := f.onRejected(ended, &proto.Error{Code: proto.CodeNotLeader}, 0)
		if (err != nil) != wantError {
			t.Fatalf("after %v of NOT_LEADER, the error is %v", time.Duration(b.now), err)
		}
		b.now += int64(silenceMax)
	}
}
