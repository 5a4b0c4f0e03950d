package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/table"
	"github.com/pulsemq/pulsemq/bench/workload"
)

const (
	runsDefault = 5
	runsMax     = 100

	// benchDurationDefault is the length of one run of one side. warmupDefault is the length of the
	// warmup run, which touches memory and files for the first time.
	benchDurationDefault = 6 * time.Second
	warmupDefault        = 2 * time.Second
)

func newBench(s *session) table.Bench {
	return table.Bench{Log: s.err, Workload: parseRun, Steal: host.NewStealFilter()}
}

// addBench declares the flags of commands that measure a broker.
func addBench(cmd *cobra.Command, b *table.Bench) {
	addBroker(cmd, b)
	addRuns(cmd, b)
}

// addBroker declares the flags that select the broker and warm it up.
func addBroker(cmd *cobra.Command, b *table.Bench) {
	flags := cmd.Flags()
	flags.StringVar(&b.Program, "program", "",
		"`path` of the broker binary to start (default: pulsemq next to pulsebench)")
	flags.StringVar(&b.Brokers, "brokers", "",
		"measure the running broker at `HOST:PORT,...`, skipping workloads that must start their own broker")
	flags.StringVar(&b.Admin, "admin", "",
		"`HOST:PORT` of the running broker's admin port, used to read the broker's CPU time")
	flags.StringArrayVar(&b.Settings, "set", nil,
		"a `key=value` setting for the broker that pulsebench starts; repeatable")
	flags.DurationVar(&b.Warmup, "warmup", warmupDefault,
		"duration of the warmup, which is reported separately from the steady state")
}

// addRuns declares the flags of everything that takes a median.
func addRuns(cmd *cobra.Command, b *table.Bench) {
	addDir(cmd, b)
	flags := cmd.Flags()
	flags.IntVar(&b.Runs, "runs", runsDefault, "number of runs; the median is reported")
	flags.DurationVar(&b.Duration, "duration", benchDurationDefault, "duration of each run")
}

func addDir(cmd *cobra.Command, b *table.Bench) {
	cmd.Flags().StringVar(&b.Dir, "dir", ".", "`directory` on the disk to measure; test data is removed afterward")
}

// validateBench reports all invalid flags at once.
func validateBench(b *table.Bench) error {
	var errs []error
	if b.Runs < 1 || b.Runs > runsMax {
		errs = append(errs, fmt.Errorf("--runs %d: must be 1 to %d", b.Runs, runsMax))
	}
	if b.Duration <= 0 {
		errs = append(errs, fmt.Errorf("--duration %v: must be positive", b.Duration))
	}
	if b.Warmup < 0 {
		errs = append(errs, fmt.Errorf("--warmup %v: must not be negative", b.Warmup))
	}
	if info, err := os.Stat(b.Dir); err != nil || !info.IsDir() {
		errs = append(errs, fmt.Errorf("--dir %s: not a directory", b.Dir))
	}
	if b.Program != "" && b.Brokers != "" {
		errs = append(errs,
			errors.New("--program starts a new broker, but --brokers selects a running broker: use only one of them"))
	}
	if len(b.Settings) > 0 && b.Brokers != "" {
		errs = append(errs,
			errors.New("--set configures a new broker, but --brokers selects a running broker: use only one of them"))
	}
	if b.Admin != "" && b.Brokers == "" {
		errs = append(errs, errors.New("--admin requires --brokers"))
	}
	if len(errs) > 0 {
		return usageError{errors.Join(errs...)}
	}
	return nil
}

// findProgram defaults to the broker binary next to this program.
func findProgram(b *table.Bench) error {
	if b.Brokers != "" || b.Program != "" {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	b.Program = filepath.Join(filepath.Dir(self), "pulsemq")
	if _, err := os.Stat(b.Program); err != nil {
		return usagef("no broker binary at %s: give its path with --program, or a running broker with --brokers",
			b.Program)
	}
	return nil
}

// parseRun parses the arguments with the flags of the command that they start with.
func parseRun(args []string) (*workload.Workload, error) {
	cmd := &cobra.Command{Use: args[0], SilenceUsage: true, SilenceErrors: true}
	w := newRunFlags(cmd)
	if err := cmd.ParseFlags(args[1:]); err != nil {
		return nil, usageError{err}
	}
	return &w.Workload, w.validate(cmd)
}

// result is the output of a command.
type result interface {
	WriteTable(io.Writer) error
	WriteJSON(io.Writer) error
}

// write prints a table, and writes it as JSON if requested.
func (s *session) write(jsonFile string, r result) error {
	switch jsonFile {
	case "":
		return r.WriteTable(s.out)
	case "-":
		return errors.Join(r.WriteJSON(s.out), r.WriteTable(s.err))
	}
	return errors.Join(report.WriteFile(jsonFile, r.WriteJSON), r.WriteTable(s.out))
}
