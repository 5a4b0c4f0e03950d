package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/chart"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// Table measures the rows of the speed table.
type Table struct {
	Bench
	Out     string // folder for the page and what belongs to it; empty for none
	Command string // the command that measures the table again

	// of the log that fetch-cold, fetch-sdk, group and objects read, and queue a sixteenth of
	FetchBytes        int64
	TailBytes         int64 // of what fetch-tail reads again and again
	FileBytes         int64 // of the file that the disk's ceiling is measured on
	RestartBytes      int64
	RestartPartitions int
	RestartJournal    int64 // single records right before the kill
	IdlePartitions    int
	GroupMembers      int // of group-change
	GroupPartitions   int
	GroupLives        int
	ScheduledMessages int
	Sweeper           Sweeper       // of open-loop
	Settle            time.Duration // that idle rows look at a broker

	pictures []report.Picture // written so far
}

// Run measures the rows one after the other. It returns what it could measure also when rows have
// failed.
func (t *Table) Run(ctx context.Context, rows []Row) (*report.Comparison, error) {
	page := report.NewComparison("Benchmark results", t.Runs, t.Duration,
		report.NewEnvironment(core.Version, t.Dir).Public(t.Command))
	page.BrokerArguments = t.BrokerArguments()
	var failed []error
	for _, row := range rows {
		measured := report.Row{Name: row.Name, Workload: row.workload}
		began := time.Now()
		stolen, stolenErr := host.Stolen()
		var err error
		if row.ownBroker && t.Brokers != "" {
			measured.Skipped = "this row cannot use --brokers"
		} else {
			err = row.measure(ctx, t, &measured)
		}
		if err != nil {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			measured.Skipped = filePath.ReplaceAllString(err.Error(), "PATH")
			failed = append(failed, fmt.Errorf("row %s: %w", row.Name, err))
			t.logf("%s: %v", row.Name, err)
		}
		measured.Seconds = time.Since(began).Seconds()
		if after, err := host.Stolen(); err == nil && stolenErr == nil &&
			len(measured.Figures) > 0 {
			cores := (after - stolen).Seconds() / measured.Seconds
			measured.Figures = append(measured.Figures,
				report.NewFigure(figureStolen, report.UnitCores, []float64{cores}, nil))
		}
		t.logf("%s: took %.0f s", row.Name, measured.Seconds)
		page.Rows = append(page.Rows, measured)
		if t.seen != nil {
			page.Environment.Broker = *t.seen
			page.Environment = page.Environment.Public(t.Command)
		}
		if err := t.save(page); err != nil {
			return nil, err
		}
	}
	return page, errors.Join(failed...)
}

// filePath finds the names of files and folders in an error: a page names none of this machine's.
var filePath = regexp.MustCompile(`(\.{0,2}/[\w.@+-]+){2,}`)

// save writes what there is so far.
func (t *Table) save(page *report.Comparison) error {
	if err := t.picture(report.Picture{Name: "shares.svg",
		Of: "Ratio of each workload to its baseline"}, func(w io.Writer) error {
		return chart.WriteBars(w,
			shareBars(page))
	}); err != nil {
		return err
	}
	if err := t.file("table.json", page.WriteJSON); err != nil {
		return err
	}
	return t.file("table.md", func(w io.Writer) error {
		return page.WriteMarkdown(w, t.pictures...)
	})
}

// picture writes a picture beside the page, which shows it from then on.
func (t *Table) picture(p report.Picture, write func(io.Writer) error) error {
	if !slices.Contains(t.pictures, p) {
		t.pictures = append(t.pictures, p)
	}
	return t.file(p.Name, write)
}

// file writes a file beside the page, when there is one.
func (t *Table) file(name string, write func(io.Writer) error) error {
	if t.Out == "" {
		return nil
	}
	return report.WriteFile(filepath.Join(t.Out, name), write)
}

// shareBars draws each row's broker as a share of its ceiling.
func shareBars(page *report.Comparison) chart.Bars {
	bars := chart.Bars{Title: "Ratio to the baseline in the same run",
		Unit: "ratio"}
	for i := range page.Rows {
		for _, f := range page.Rows[i].Figures {
			if f.Unit != report.UnitShare || len(f.Values) == 0 {
				continue
			}
			bars.Bars = append(bars.Bars,
				chart.Bar{Name: page.Rows[i].Name, Value: f.Median, Low: f.Low, High: f.High})
		}
	}
	return bars
}
