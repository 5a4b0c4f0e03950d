package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// Table measures the rows of pulsebench table.
type Table struct {
	Bench
	Out     string // directory for the report files; empty writes none
	Command string // the command that reproduces the table

	// FetchBytes is the log size from --fetch-size. Some rows use a fraction of it.
	FetchBytes        int64
	TailBytes         int64 // that fetch-tail rereads
	FileBytes         int64 // of the test file for disk baselines
	RestartBytes      int64
	RestartPartitions int
	RestartJournal    int64 // single records sent just before the kill
	IdlePartitions    int
	GroupMembers      int // of group-change
	GroupPartitions   int
	GroupLives        int
	ScheduledMessages int
	Sweeper           Sweeper       // of open-loop
	Settle            time.Duration // how long the idle rows observe a broker

	pictures []report.Picture // written so far
}

// Run measures the rows in order. If some rows fail, it still returns the results of the others.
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
			measured.Skipped = "this row must start its own broker, so it cannot use --brokers"
		} else {
			err = row.measure(ctx, t, &measured)
			if len(measured.Commands) == 0 {
				setRowCommand(&measured)
			}
		}
		if err != nil {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			measured.Skipped = report.WithoutPaths(err.Error())
			failed = append(failed, fmt.Errorf("row %s: %w", row.Name, err))
			t.logf("%s: %v", row.Name, err)
		}
		measured.Seconds = time.Since(began).Seconds()
		if after, err := host.Stolen(); err == nil && stolenErr == nil &&
			len(measured.Figures) > 0 {
			measured.Record(figureStolen, report.UnitCores, (after-stolen).Seconds()/measured.Seconds)
		}
		checkThresholds(&measured)
		t.logf("%s: took %.0f s", row.Name, measured.Seconds)
		page.Rows = append(page.Rows, measured)
		page.Environment.Steal = t.Steal.Counts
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

// save writes the results so far.
func (t *Table) save(page *report.Comparison) error {
	if err := t.picture(report.Picture{Name: "shares.svg",
		Of: "Ratio of each workload to its baseline"}, page.WriteChart); err != nil {
		return err
	}
	if err := t.file("table.json", page.WriteJSON); err != nil {
		return err
	}
	return t.file("table.md", func(w io.Writer) error {
		return page.WriteMarkdown(w, t.pictures...)
	})
}

// picture writes a chart and adds it to the report.
func (t *Table) picture(p report.Picture, write func(io.Writer) error) error {
	if !slices.Contains(t.pictures, p) {
		t.pictures = append(t.pictures, p)
	}
	return t.file(p.Name, write)
}

// file writes a report file, if there is an output directory.
func (t *Table) file(name string, write func(io.Writer) error) error {
	if t.Out == "" {
		return nil
	}
	return report.WriteFile(filepath.Join(t.Out, name), write)
}
