package table

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// smallTable returns a table for one short run on a small broker, and its log.
func smallTable(t *testing.T) (*Table, *strings.Builder) {
	t.Parallel() // these rows mostly wait
	log := new(strings.Builder)
	return &Table{Bench: Bench{Log: log, Dir: t.TempDir(), Program: processtest.Broker(t), Runs: 1,
		Duration: 200 * time.Millisecond,
		Settings: slices.DeleteFunc(slices.Clone(process.Small), func(s string) bool { return s == "--set" })}}, log
}

// measureRow measures a row, and returns the value of each figure.
func measureRow(t *testing.T, table *Table, name string) map[string]float64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	chosen, err := Rows([]string{name})
	check(t, err)
	page, err := table.Run(ctx, chosen)
	check(t, err)
	row, values := page.Rows[0], make(map[string]float64)
	for _, f := range row.Figures {
		values[f.What] = f.Median
	}
	if len(row.Commands) == 0 || !slices.ContainsFunc(row.Figures, func(f report.Figure) bool { return f.Floor != nil }) {
		t.Errorf("want a command and a figure with a threshold, got %+v", row)
	}
	return values
}

func TestSystemRebalanceMovesFewPartitions(t *testing.T) {
	table, log := smallTable(t)
	table.GroupMembers, table.GroupPartitions = 8, 40
	got := measureRow(t, table, "group-change")
	const want = `8 members join at once, 40 partitions: stable after (?s:.*)one joins .* 3[56] partitions stayed .* [45] moved (?s:.*)one leaves .* 3[56] partitions stayed .* [45] moved `
	if got[figureSettled] > 20 || got[figurePause] > 20_000 || !regexp.MustCompile(want).MatchString(log.String()) {
		t.Errorf("want rebalances within 20 s and a log that matches %s; got %v and\n%s", want, got, log)
	}
}

func TestSystemDeletedGroupsLeaveNoMemory(t *testing.T) {
	table, _ := smallTable(t)
	table.GroupLives = 300
	if got := measureRow(t, table, "group-lives"); got[figureLeft] > megabytes(4<<20) || got["heap before"] == 0 {
		t.Errorf("want the heap to grow by at most 4 MiB, got %v", got)
	}
}

func TestSystemScrapeShowsEachGroupsLag(t *testing.T) {
	table, log := smallTable(t)
	table.IdlePartitions = 200
	if got := measureRow(t, table, "group-scrape"); got[figureScrape] <= 0 || !strings.Contains(log.String(), "with 20 lag series") {
		t.Errorf("want a scrape with 20 lag series, got %v and\n%s", got, log)
	}
}
