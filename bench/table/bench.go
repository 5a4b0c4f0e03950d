// Package table runs the standard benchmark workloads, each alongside a baseline such as the raw
// disk or a no-op server.
//
//	rows.go        the workloads, in order; a row that needs code has its own file
//	thresholds.go  their regression thresholds
//	table.go       measures rows and writes the page
//	bench.go       a single run; pair.go alternates the no-op server and the broker
//	ceiling.go     what the machine does without a broker
//	sweep.go       the highest rate that lasts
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

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

// Bench is what is said of everything that measures several runs of several sides.
type Bench struct {
	Log      io.Writer // for people: how far the work is
	Dir      string    // for data of brokers that are started, and for files of the ceiling
	Program  string    // the broker's
	Brokers  string    // of a broker that runs already; none is started then
	Admin    string    // its metrics port
	Runs     int
	Duration time.Duration // of each run
	Warmup   time.Duration // of a run of each side that comes first and does not count
	Settings []string      // of brokers that are started, as key=value

	// Workload reads arguments as pulsebench does: they are what a page tells its readers to
	// repeat.
	Workload func(args []string) (*workload.Workload, error)

	topics int            // that runs have been given so far
	seen   *report.Broker // what the last broker that was measured says of itself; nil before
}

// broker is the broker that is measured: a new one, or the one that runs.
func (b *Bench) broker() (*host.Server, error) {
	if b.Brokers != "" {
		return &host.Server{Address: b.Brokers, Admin: b.Admin}, nil
	}
	return host.StartBroker(b.Program, b.Dir, b.BrokerArguments()...)
}

// BrokerArguments are those of a broker that is started, beside its addresses and its data folder.
func (b *Bench) BrokerArguments() []string {
	var arguments []string
	for _, setting := range b.Settings {
		arguments = append(arguments, "--set", setting)
	}
	return arguments
}

// logf reports progress.
func (b *Bench) logf(format string, args ...any) { fmt.Fprintf(b.Log, format+"\n", args...) }

// newTopic is a name that no other run has.
func (b *Bench) newTopic() string {
	b.topics++
	return fmt.Sprintf("pulsebench-%d-%d", os.Getpid(), b.topics)
}

// runSpec is one run against one server.
type runSpec struct {
	server *host.Server
	nodes  host.Nodes // whose CPU time is measured; nil for the server alone
	args   []string   // of pulsebench, but for --brokers
	noOp   bool       // an echo: nothing can be read back
	keep   bool       // leave the topic
	// nothing may go through: that is a finding, as in a sweep, or does not matter, as in a warm-up
	allowEmpty bool
	countOnly  bool            // check the end offsets instead of reading the records back
	until      context.Context // ends the sending early; may be nil
}

// measure does one run. One that does not verify, or moves nothing, is an error: its figures mean
// nothing.
func (b *Bench) measure(ctx context.Context, s runSpec) (*report.Result, error) {
	run, err := b.prepare(ctx, s)
	if err != nil {
		return nil, err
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
	debug.FreeOSMemory() // what the last run has left is no burden of this one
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
	measure := map[string]func(context.Context) (*report.Result, *hdrhistogram.Histogram,
		error){"produce": r.Produce, "consume": r.Consume, "e2e": r.EndToEnd}[s.args[0]]
	result, _, err := measure(ctx)
	if !s.noOp && !s.keep {
		// Also after a failure, and when ctx has ended: the broker may be somebody else's.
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

// awaitQuietDisk waits until earlier deletions no longer keep a directory's disk busy.
func (b *Bench) awaitQuietDisk(ctx context.Context, dir string) error {
	if dir == "" || b.Duration > 0 && b.Duration < quietRunMin {
		return nil
	}
	return host.Quiet(ctx, dir)
}

// cores is how many processors a time is of a run's.
func cores(cpuSeconds float64, result *report.Result) float64 {
	return cpuSeconds / max(result.Seconds, 1e-9)
}

// durationArgs returns the arguments that set the duration of a run.
func durationArgs(d time.Duration) []string { return []string{"--duration", d.String()} }

// number is a number as an argument.
func number(n int64) string { return strconv.FormatInt(n, 10) }
