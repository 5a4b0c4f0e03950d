package admin

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alarm"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
)

// The alarm looks further back than most series of topics are kept.
func TestADeadLetterIsAFindingForTenMinutes(t *testing.T) {
	h := history.New(keep)
	for now := 10 * time.Second; now < 15*time.Minute; now += 10 * time.Second {
		h.Add(now, map[history.Key]float64{seriesKey("topic_dead_letters_total", "t"): 1})
		found := alarm.Judge([]report.Status{{Signals: alarm.Measure(h)}})
		if now <= 10*time.Minute && len(found) != 1 || now > 11*time.Minute && len(found) != 0 {
			t.Fatalf("after %v: %+v", now, found)
		}
	}
}
