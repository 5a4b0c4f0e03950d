package limit

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// The group may have 5 records in flight. Partition 1 already has 3 when the limiter starts.
func TestLostDuplicatedAndLateReports(t *testing.T) {
	config := core.QueueGroupDefaults()
	config.InFlightMax = 5
	l, now := New(0, config, func(core.PartitionID) {}), int64(0)
	for _, step := range []struct {
		what    string
		after   time.Duration
		number  uint64
		report  Report
		permits int
	}{
		{"a new limiter listens", 0, 1, Report{Partition: 2, Wanted: 9}, 0},
		{"and hears", 0, 5, Report{Partition: 1, Held: 3}, 0},
		{"what is left", WarmUp, 2, Report{Partition: 2, Wanted: 9}, 2},
		{"the same again", 0, 2, Report{Partition: 2, Wanted: 9}, 2},
		{"both answers were lost", 0, 3, Report{Partition: 2, Wanted: 9}, 2},
		{"a late report", 0, 4, Report{Partition: 1}, 0},
		{"a new leader", 0, 1, Report{Partition: 1, Epoch: 1, Wanted: 9}, 0},
		{"the former one", 0, 6, Report{Partition: 1, Wanted: 9}, 0},
		{"after the handover", HandoverTime, 2, Report{Partition: 1, Epoch: 1, Wanted: 9}, 3},
		{"the other is silent", ReportTimeout, 3, Report{Partition: 1, Epoch: 1, Held: 3, Wanted: 9},
			2},
	} {
		now += int64(step.after)
		l.Advance(now)
		if got := l.Report(now, step.number, step.report); got != step.permits {
			t.Fatalf("%s: %d permits, want %d", step.what, got, step.permits)
		}
	}
}

func TestReportLayout(t *testing.T) {
	r := Report{1, 2, 3, 4, 5, 6, 7, false, false}
	b := r.Bytes()
	const want = "0000000000000001000000020000000300000004000000050000000600000007"
	if parsed, ok := ParseReport(b); !ok || parsed != r || hex.EncodeToString(b) != want {
		t.Errorf("%x is read as %+v", b, parsed)
	}
	r.BreakerOpen = true
	if parsed, _ := ParseReport(r.Bytes()); parsed != r {
		t.Errorf("%+v is read as %+v", r, parsed)
	}
	r.BreakerOpen, r.TookOver = false, true
	if parsed, _ := ParseReport(r.Bytes()); parsed != r || hex.EncodeToString(r.Bytes()) != want+"0001" {
		t.Errorf("%x is read as %+v", r.Bytes(), parsed)
	}
	if _, ok := ParseReport(b[1:]); ok {
		t.Error("a short report is read")
	}
}
