package admin

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
)

// alertsOf returns the alerts that fire.
func alertsOf(l *Losses) string {
	p, h := newPage(), history.New(keep)
	p.beginSample()
	l.write(p)
	h.Add(time.Minute, p.values)
	return firing(h)
}

func TestLossAlertsFireUntilTheyAreAcknowledged(t *testing.T) {
	for loss, group := range map[port.Loss]string{port.LossOfJobs: "g", port.LossOfTransaction: "",
		port.LossOfScheduled: "", port.LossOfOffloaded: ""} {
		dir, name := mem.New(), string(loss)
		l := OpenLosses(dir, nil)
		restart := func() {
			l.Close()
			l = OpenLosses(dir, nil)
		}
		expect := func(when string, want bool) {
			t.Helper()
			if got := alertsOf(l); strings.HasPrefix(got, name) != want {
				t.Fatalf("%s, the alerts are %q; want %s: %v", when, got, name, want)
			}
		}
		expect("at first", false)
		l.Add(name, group, 20)
		expect("after a loss", true)
		restart()
		expect("after a restart", true)
		if l.Add(name, group, 5); l.counts[name][group] != 25 {
			t.Errorf("%s counts %v, want 25", name, l.counts[name][group])
		}
		if cleared, err := l.acknowledge(name, group); !cleared || err != nil {
			t.Fatalf("acknowledging %s: %v, %v", name, cleared, err)
		}
		expect("once acknowledged", false)
		restart()
		expect("after a restart that follows the acknowledgment", false)
		l.Add(name, group, 1)
		expect("after a new loss", true)
		l.Close()
	}
}

func TestALossIsStoredWithoutWaitingForASample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := mem.New()
		dir.Inject(&mem.Fault{Kind: core.DiskCreate})
		l := OpenLosses(dir, slog.New(slog.DiscardHandler))
		defer l.Close()
		expectAfterCrash := func(want string) {
			t.Helper()
			synctest.Wait()
			restarted := OpenLosses(dir.Crash(1, powerCut), nil)
			defer restarted.Close()
			if got := alertsOf(restarted); !strings.HasPrefix(got, want) {
				t.Errorf("after a crash, the alerts are %q, want %q", got, want)
			}
		}
		l.Add("JobsDeleted", "g", 20)
		synctest.Wait() // the save fails
		time.Sleep(saveRetry)
		expectAfterCrash("JobsDeleted: 20 deleted")
		l.Add("JobsDeleted", "g", 1)
		expectAfterCrash("JobsDeleted: 21 deleted")
	})
}

var powerCut = mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop}

func TestNoFailedOperationForgetsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const want = "JobsDeleted: 21 deleted"
		log := slog.New(slog.DiscardHandler)
		for count := 1; count <= 4; count++ {
			for skip, hits := 0, 1; hits > 0; skip++ {
				dir := mem.New()
				l := OpenLosses(dir, log)
				l.Add("JobsDeleted", "g", 20)
				l.Close()
				fault := dir.Inject(&mem.Fault{Skip: skip, Count: count})
				l = OpenLosses(dir, log)
				l.Add("JobsDeleted", "g", 1)
				time.Sleep(time.Duration(count+1) * saveRetry)
				restarted := OpenLosses(dir.Crash(1, powerCut), log)
				if now, later := alertsOf(l), alertsOf(restarted); !strings.HasPrefix(now, want) || later != now {
					t.Errorf("%d failures from operation %d: the alerts are %q, and %q after a crash; want %q",
						count, skip, now, later, want)
				}
				l.Close()
				restarted.Close()
				hits = fault.Hits()
			}
		}
	})
}

func TestAnAcknowledgmentThatCannotBeStoredFails(t *testing.T) {
	dir := mem.New()
	dir.Inject(&mem.Fault{Kind: core.DiskSyncDir, Count: -1})
	l := OpenLosses(dir, slog.New(slog.DiscardHandler))
	defer l.Close()
	l.Add("JobsDeleted", "g", 20)
	if cleared, err := l.acknowledge("JobsDeleted", "g"); cleared || err == nil {
		t.Errorf("got %v and %v, want an error", cleared, err)
	}
	if got := alertsOf(l); !strings.HasPrefix(got, "JobsDeleted: 20 deleted") {
		t.Errorf("the alerts are %q, want JobsDeleted with 20 jobs", got)
	}
}

func TestLossesOfAnOlderNodeRaiseAlerts(t *testing.T) {
	signals := report.Signals{"increase(pulsemq_group_queue_trimmed_total[60m])": {"g": 3},
		"pulsemq_transaction_loss": {"": 1}}
	if got := alert.Judge([]report.Status{{Signals: signals}}); len(got) != 2 {
		t.Errorf("the alerts are %+v, want JobsDeleted and TransactionLoss", got)
	}
}
