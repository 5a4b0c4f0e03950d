// Package table runs the standard benchmark workloads, each alongside a baseline such as the raw
// disk or a no-op server.
//
//	rows.go        the workloads, in order; a row that needs code has its own file
//	thresholds.go  their regression thresholds
//	table.go       measures rows and writes the page
//	bench.go       a single run; runs.go repeats runs, starts their brokers and collects their figures
//	fill.go        fills topics before a run
//	ceiling.go     what the machine does without a broker
//	sweep.go       the highest rate that lasts
//	ladder.go      long runs at fixed rates
package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

// Bench holds the settings of a benchmark that compares servers over several runs.
type Bench struct {
	Log      io.Writer // for progress messages
	Dir      string    // for broker data and disk test files
	Program  string    // the broker binary
	Brokers  string    // a running broker to use instead of starting one
	Admin    string    // its admin port
	Runs     int
	Duration time.Duration // of each run
	Warmup   time.Duration // of each server's first run, which is reported separately
	Settings []string      // key=value, for the brokers that are started
	Steal    host.StealFilter

	// Workload parses pulsebench arguments. Rows use it so that the commands in their reports
	// reproduce them.
	Workload func(args []string) (*workload.Workload, error)

	topics int            // number of topic names generated
	seen   *report.Broker // the last broker that was measured, or nil
}

// BrokerArguments returns a new broker's arguments, except for its addresses and data directory.
func (b *Bench) BrokerArguments() []string {
	var arguments []string
	for _, setting := range b.Settings {
		arguments = append(arguments, "--set", setting)
	}
	return arguments
}

// logf reports progress.
func (b *Bench) logf(format string, args ...any) { fmt.Fprintf(b.Log, format+"\n", args...) }

// newTopic returns a unique topic name.
func (b *Bench) newTopic() string {
	b.topics++
	return fmt.Sprintf("pulsebench-%d-%d", os.Getpid(), b.topics)
}

// runSpec is one run against one server.
type runSpec struct {
	label  string // distinguishes it from the row's other workloads in progress messages and warmup figures
	server *host.Server
	nodes  host.Nodes // whose CPU time is measured; nil for the server alone
	args   []string   // for pulsebench, without --brokers
	noOp   bool       // a no-op server: nothing can be read back
	keep   bool       // don't delete the topic
	// allowEmpty accepts a run without records, as in a sweep or a warmup.
	allowEmpty bool
	countOnly  bool            // check the end offsets instead of reading the records back
	until      context.Context // ends the sending early; may be nil
	prepared   func()          // is called just before the load; may be nil
	// around wraps the run in the steps that it needs before and after; may be nil.
	around func(context.Context, runSpec) (*report.Result, error)
}

// measure does one run. It returns an error if verification fails or no records were transferred.
func (b *Bench) measure(ctx context.Context, s runSpec) (*report.Result, error) {
	if around := s.around; around != nil {
		s.around = nil
		return around(ctx, s)
	}
	run, err := b.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	if s.prepared != nil {
		s.prepared()
	}
	result, err := run(ctx)
	if err == nil && !s.noOp {
		b.seen = &result.Environment.Broker
	}
	return result, err
}

// prepare opens a run's topic and returns the function that measures it. Those functions may run
// concurrently.
func (b *Bench) prepare(ctx context.Context,
	s runSpec) (func(context.Context) (*report.Result, error), error) {
	args := append(slices.Clone(s.args), "--brokers", s.server.Address)
	if !slices.ContainsFunc(args, func(arg string) bool {
		return strings.HasPrefix(arg, "--topic")
	}) {
		args = append(args, "--topic", b.newTopic())
	}
	w, err := b.Workload(args)
	if err != nil {
		return nil, err
	}
	if s.nodes == nil {
		s.nodes = host.Nodes{s.server}
	}
	w.NoReadBack, w.Admin, w.Until = s.noOp, s.server.Admin, s.until
	w.CountOnly, w.NeedAck = s.countOnly, !s.allowEmpty
	w.ServerCPUTime, w.ServerThreads = s.nodes.CPUTime, s.nodes.ThreadTimes
	debug.FreeOSMemory() // so that the last run's garbage does not slow this one
	if err := b.awaitQuietDisk(ctx, s.server.Data); err != nil {
		return nil, err
	}
	r, err := w.Open(ctx, b.Log)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (*report.Result, error) { return s.run(ctx, r) }, nil
}

// run measures and verifies a prepared run.
func (s *runSpec) run(ctx context.Context, r *workload.Run) (*report.Result, error) {
	result, _, err := r.Measure(ctx, s.args[0])
	if !s.noOp && !s.keep {
		// Delete the topic even after a failure or cancellation, because the broker may be
		// external.
		err = errors.Join(err, r.Delete(context.WithoutCancel(ctx)))
	}
	if err == nil && !(s.allowEmpty && result.Records == 0) {
		err = workload.Judge(result)
	}
	if err != nil {
		return nil, fmt.Errorf("pulsebench %s: %w", strings.Join(s.args, " "), err)
	}
	return result, nil
}

// quietRunMin is the shortest --duration for which the disk must be quiet before each run. Shorter
// runs only show that a row works.
const quietRunMin = 500 * time.Millisecond

// filterSteal calls run again if its steal time is too high. Each call must replace the previous results.
func (b *Bench) filterSteal(run func() error) error {
	if b.Duration < quietRunMin {
		return run()
	}
	return b.Steal.Do(b.Log, run)
}

// measureFiltered is like measure, but repeats a run whose steal time is too high.
func (b *Bench) measureFiltered(ctx context.Context, s runSpec) (result *report.Result, err error) {
	s.prepared = b.Steal.EndSetup
	err = b.filterSteal(func() error {
		result, err = b.measure(ctx, s)
		return err
	})
	return result, err
}

// awaitQuietDisk waits until earlier deletions no longer keep a directory's disk busy.
func (b *Bench) awaitQuietDisk(ctx context.Context, dir string) error {
	if dir == "" || b.Duration > 0 && b.Duration < quietRunMin {
		return nil
	}
	return host.Quiet(ctx, dir)
}

// cores converts a run's CPU time to the average number of busy cores.
func cores(cpuSeconds float64, result *report.Result) float64 {
	return cpuSeconds / max(result.Seconds, 1e-9)
}

// number formats an integer as an argument.
func number(n int64) string { return strconv.FormatInt(n, 10) }
