package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
)

// The alert looks further back than most series of topics are kept.
func TestDeadLetterRaisesAnAlertForTenMinutes(t *testing.T) {
	h := history.New(keep)
	for now := 10 * time.Second; now < 15*time.Minute; now += 10 * time.Second {
		h.Add(now, map[history.Key]float64{seriesKey("topic_dead_letters_total", "t"): 1})
		found := alert.Judge([]report.Status{{Signals: alert.Measure(h)}})
		if now <= 10*time.Minute && len(found) != 1 || now > 11*time.Minute && len(found) != 0 {
			t.Fatalf("after %v: %+v", now, found)
		}
	}
}

func TestDeadLetterAlertWithoutTopicSeriesPointsToTheList(t *testing.T) {
	h := history.New(keep)
	h.Add(time.Second, map[history.Key]float64{
		seriesKey("topic_dead_letters_total", topicOthers): 1})
	found := alert.Judge([]report.Status{{Signals: alert.Measure(h)}})
	if len(found) != 1 || !strings.Contains(found[0].Next, "pulsectl dlq list") ||
		strings.Contains(found[0].Next, topicOthers) {
		t.Errorf("%+v", found)
	}
}

func TestDiskForecastIsShownOrItsAbsenceExplained(t *testing.T) {
	for _, c := range []struct {
		seconds     int
		first, step float64 // free bytes, and their change a second
		want        string
	}{
		{10, 1e10, -1e6, "0 a forecast needs 5 min of history, and only 0 s is available so far"},
		{60, 1e10, -1e6, "0 a forecast needs 5 min of history, and only 50 s is available so far"},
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

// firing returns the names and details of the alerts that a history raises.
func firing(h *history.Store) (text string) {
	for _, f := range alert.Judge([]report.Status{{Signals: alert.Measure(h)}}) {
		text += f.Alert + ": " + f.Detail
	}
	return text
}

func TestAnAlertWaitsForItsWholeDuration(t *testing.T) {
	for _, key := range []history.Key{seriesKey("group_queue_windows_full", "g"),
		seriesKey("leaderless_partitions", ""), seriesKey("under_replicated_partitions", "")} {
		h := history.New(keep)
		for age := time.Duration(0); age <= 2*time.Minute; age += 2 * time.Second {
			h.Add(time.Hour+age, map[history.Key]float64{key: 1})
			if got := firing(h); (got != "") != (age >= time.Minute) {
				t.Fatalf("%s after %v: alerts are %q, want one from 1m on", key.Metric, age, got)
			}
		}
	}
}

func TestDiskAlertAgreesWithTheForecast(t *testing.T) {
	for lasts, want := range map[float64]bool{3.3 * 3600: true, 5 * 3600: false} {
		h := history.New(keep)
		for s := 10; s <= 600; s += 10 {
			h.Add(time.Duration(s)*time.Second, map[history.Key]float64{
				seriesKey("disk_free_bytes", ""): 1e6 * (lasts + 600 - float64(s))})
		}
		if got := firing(h); (got != "") != want {
			t.Errorf("full in %v s: alerts are %q, want one: %v", lasts, got, want)
		}
	}
}

func TestAQueueWithoutWorkersIsDescribedByItsDepth(t *testing.T) {
	h := history.New(keep)
	for now := 10 * time.Second; now <= 70*time.Second; now += 10 * time.Second {
		if got := firing(h); got != "" { // after a restart, workers get a minute to reconnect
			t.Fatalf("before %v: alerts are %q", now, got)
		}
		h.Add(now, map[history.Key]float64{seriesKey("group_lag_records", "g"): 1000,
			seriesKey("group_lag_seconds", "g"): 90, seriesKey("group_queue_delayed_records", "g"): 1})
	}
	const want = "GroupWithoutMembers: 0 ready, 0 in flight, 1 retrying,"
	if got := firing(h); !strings.HasPrefix(got, want) {
		t.Errorf("alerts are %q, want %q", got, want)
	}
}

func TestABacklogThatMovesHereIsNotGrowth(t *testing.T) {
	h := history.New(keep)
	backlog := seriesKey("group_backlog_records", "g")
	for i := 1; i <= 20; i++ { // it grows by 10 with each sample, and a partition arrives halfway
		partitions := float64(1 + i/11)
		record(h, time.Duration(i)*10*time.Second, map[history.Key]float64{
			seriesKey("group_partitions", "g"): partitions, backlog: 26_000*partitions + 10*float64(i)})
	}
	if growth, _ := h.Delta(backlog, 5*time.Minute); growth != 180 {
		t.Errorf("the backlog grew by %v, want 180", growth)
	}
}

func TestAFullWindowIsReportedOnlyAfterAWholeMinute(t *testing.T) {
	h := history.New(keep)
	const fullAt = 102 * time.Second
	for now := 2 * time.Second; now < fullAt+90*time.Second; now += 2 * time.Second {
		full := 0.0
		if now >= fullAt {
			full = 1
		}
		h.Add(now, map[history.Key]float64{seriesKey("group_queue_windows_full", "g"): full})
		if got := firing(h); now < fullAt+time.Minute-2*time.Second && got != "" ||
			now > fullAt+70*time.Second && got == "" {
			t.Fatalf("%v after the window filled up, alerts are %q", now-fullAt, got)
		}
	}
}
