package load

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestFixedRateRunReportsWhatLimitedIt(t *testing.T) {
	const ms = int64(time.Millisecond)
	for _, c := range []struct {
		name               string
		inFlight           int
		responseTime, idle int64 // idle is how long the sender gets no CPU after each response
		want               string
	}{
		{"a broker that keeps up", 1, 2 * ms, 8 * ms, ""},
		{"a window that is too small", 1, 30 * ms, 0, report.LimitedByWindow},
		{"a sender without CPU time", 100, 1 * ms, 200 * ms, report.LimitedByCPU},
	} {
		b := newBench(t, c.inFlight, 1000) // a request every 10 ms
		for b.now < int64(time.Second) {
			b.sendDue(t)
			b.now += c.responseTime
			b.respondToAll(t)
			b.now += c.idle
		}
		b.finish()
		got := ""
		if limit := report.LimitOf(b.tally.Latency, b.tally.WindowDelay, b.tally.CPUDelay); limit != nil {
			got = limit.By
		}
		if got != c.want {
			t.Errorf("%s: limited by %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSlowBrokerIsNotBlamedOnTheSender(t *testing.T) {
	b := newBench(t, 100, 1000)
	for ; b.now < int64(time.Second); b.now += int64(10 * time.Millisecond) {
		b.sendDue(t)
	}
	b.respondToAll(t)
	b.finish()
	if limit := report.LimitOf(b.tally.Latency, b.tally.WindowDelay, b.tally.CPUDelay); limit != nil {
		t.Errorf("every request was sent on time, but %s", limit)
	}
}
