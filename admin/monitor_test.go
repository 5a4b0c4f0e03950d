package admin

import (
	"fmt"
	"strings"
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

func TestDeadLettersOfTopicsWithoutSeriesLeadToTheList(t *testing.T) {
	h := history.New(keep)
	h.Add(time.Second, map[history.Key]float64{
		seriesKey("topic_dead_letters_total", topicOthers): 1})
	found := alarm.Judge([]report.Status{{Signals: alarm.Measure(h)}})
	if len(found) != 1 || !strings.Contains(found[0].Next, "pulsectl dlq list") ||
		strings.Contains(found[0].Next, topicOthers) {
		t.Errorf("%+v", found)
	}
}

func TestDiskForecastComesOrSaysWhyNot(t *testing.T) {
	for _, c := range []struct {
		seconds     int
		first, step float64 // free bytes, and their change a second
		want        string
	}{
		{10, 1e10, -1e6, "0 it needs 5 min of history, and only 0 s is available so far"},
		{60, 1e10, -1e6, "0 it needs 5 min of history, and only 50 s is available so far"},
		{310, 1e10, -1e6, "9690 "},
		{7200, 1e10, -1e6, "2800 "},
		{610, 1e10, 0, "0 free space has not fallen in the last 10 min"},
		{610, 0, 0, "0 the disk is full, or the file system does not report its free space"},
	} {
		h := history.New(keep)
		for s := 10; s <= c.seconds; s += 10 {
			h.Add(time.Duration(s)*time.Second, map[history.Key]float64{
				seriesKey("disk_free_bytes", ""): c.first + c.step*float64(s)})
		}
		seconds, whyNot := diskForecast(h)
		if got := fmt.Sprintf("%.0f %s", seconds, whyNot); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
