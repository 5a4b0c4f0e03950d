package admin

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
)

// alertsAfter returns the alerts that fire after a sample with one counter.
func alertsAfter(l *Losses, counter history.Key, value float64) string {
	p, h := newPage(), history.New(keep)
	p.beginSample()
	l.observe(map[history.Key]float64{counter: value})
	l.write(p)
	h.Add(time.Minute, p.values)
	return firing(h)
}

func TestLossAlertsFireUntilTheyAreAcknowledged(t *testing.T) {
	for _, a := range alert.Table {
		if a.Loss == nil {
			continue
		}
		dir, counter := t.TempDir(), history.Key{Metric: a.Loss.Counter}
		if a.Scope == alert.Group {
			counter.Subject = "g"
		}
		l := OpenLosses(dir, nil)
		expect := func(when string, value float64, want bool) {
			t.Helper()
			if got := alertsAfter(l, counter, value); strings.HasPrefix(got, a.Name) != want {
				t.Fatalf("%s, the alerts are %q; want %s: %v", when, got, a.Name, want)
			}
		}
		expect("at first", 0, false)
		expect("after a loss", 20, true)
		if err := l.save(); err != nil {
			t.Fatal(err)
		}
		l = OpenLosses(dir, nil)
		expect("after a restart", 0, true)
		expect("after another loss", 5, true)
		if got := l.counts[a.Name][counter.Subject]; got != 25 {
			t.Errorf("%s counts %v, want 25", a.Name, got)
		}
		if cleared, err := l.acknowledge(a.Name, counter.Subject); !cleared || err != nil {
			t.Fatalf("acknowledging %s: %v, %v", a.Name, cleared, err)
		}
		expect("once acknowledged", 5, false)
		expect("after a partition has moved away", 2, false)
		expect("after a new loss", 3, true)
		l = OpenLosses(dir, nil)
		expect("after a restart that follows the acknowledgment", 0, false)
	}
}

func TestAnAcknowledgmentThatCannotBeStoredFails(t *testing.T) {
	dir, counter := t.TempDir(), seriesKey("group_queue_trimmed_total", "g")
	l := OpenLosses(dir, slog.New(slog.DiscardHandler))
	alertsAfter(l, counter, 20)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if cleared, err := l.acknowledge("JobsDeleted", "g"); cleared || err == nil {
		t.Errorf("got %v and %v, want an error", cleared, err)
	}
	if got := alertsAfter(l, counter, 20); !strings.HasPrefix(got, "JobsDeleted: 20 deleted") {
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
