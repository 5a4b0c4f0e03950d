package shard

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestHandoverBackoffDoublesWhileTheProblemReturns(t *testing.T) {
	const second = int64(time.Second)
	var b handoverBackoff
	var epoch core.Term
	var now int64
	wantWait := func(seconds int64) {
		t.Helper()
		epoch++
		began := now
		for !b.due(epoch, now, second, 0) {
			now += second
		}
		if got := (now - began) / second; got != seconds {
			t.Errorf("epoch %d waited for %d s, want %d s", epoch, got, seconds)
		}
	}
	for _, seconds := range []int64{1, 2, 4, 8, 16, 32, 64, 64} {
		wantWait(seconds)
	}
	now += int64(time.Hour)
	wantWait(1)
}
