// Peers compares PulseMQ with other brokers, and its SDKs with Kafka's clients. The contenders take
// turns on one machine. It is a separate module, so that nothing else depends on their libraries.
//
//	main.go          the list of suites, their shared flags and their report
//	fixture.go       starts and stops brokers and Java clients
//	contest.go       the default suite; contests.go has its workloads, and peer_*.go its brokers
//	kafka_tools.go   both brokers under Kafka's own load generators
//	kafka_rate.go    both brokers at fixed rates, through franz-go
//	hops.go          the time from a send to its consumer, compared with Redis and NATS
//	services.go      that time with many clients on three nodes, compared with the broker in minimal/
//	drivers.go       cold latency, warm latency and the peak, with each disk driver
//	replicas.go      three nodes of PulseMQ and of Kafka, which cluster.go starts
//	restart.go       the longest delay during a rolling restart of those nodes
//	failures.go      the longest delay when a node fails, on the hosts that network.go creates
//	simulated.go     collects the simulations of large hosts
//	transactions.go  the latency of small transactions
//	sdks.go          each SDK and a Kafka client in the same language
//	celery.go        one Celery application on PulseMQ and on RabbitMQ
//	publish.go       writes results into the manual
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/peers/minimal"
	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A suite is a command that measures something and records it in the driver's report.
type suite struct {
	name, title string
	// declare adds the suite's own flags, and returns the function that runs it.
	declare func(*flag.FlagSet) func(context.Context, *fixture) error
}

// suites lists the commands. The first one is the default.
var suites = []suite{
	{"peers", "Comparison with other brokers", declareContests},
	{"kafka", "Kafka's own load generators", declareKafkaTools},
	{"kafka-rate", "Fixed rates through franz-go", declareKafkaRate},
	{"hops", "Time from a send to its consumer", declareHops},
	{"services", "Many clients on three nodes", declareServices},
	{"drivers", "Cold and warm brokers with each disk driver", declareDrivers},
	{"replicas", "Three nodes of PulseMQ and of Kafka", declareReplicas},
	{"restart", "Delay during a rolling restart", declareRestart},
	{"failures", "Delay when a node fails", declareFailures},
	{"simulated", "Large hosts (simulated, not measured on this machine)", declareSimulated},
	{"transactions", "Time for one small transaction", declareTransactions},
	{"sdks", "The SDKs and Kafka's clients", declareSDKs},
	{"wide", "The SDKs and Kafka's clients on wide topics", declareWide},
	{"rabbitmq", "Queues and RabbitMQ's quorum queues", declareQueues},
	{"celery", "Celery on PulseMQ and on RabbitMQ's quorum queues", declareCelery},
}

// driver holds the options that all suites share, and their results.
type driver struct {
	name                   string // of the suite and its report files
	programs, clients, out string // directories
	settings               []string
	runs                   int
	log                    io.Writer
	report                 *report.Comparison
	steal                  host.StealFilter
}

func main() {
	process.Main("peers", func(ctx context.Context) error {
		switch args := os.Args[1:]; {
		case len(args) >= 3 && args[0] == "serve-nats":
			return nats.Serve(ctx, os.Stderr, args[1], args[2], args[3:])
		case len(args) == 5 && args[0] == "serve-minimal":
			return minimal.Serve(ctx, os.Stderr, args[1], [3]string(args[2:]))
		case len(args) == 2 && args[0] == "publish":
			return publish(".", args[1])
		default:
			return run(ctx, args, os.Stdout, os.Stderr)
		}
	})
}

// run runs the suite that the arguments name, and prints whatever it has measured.
func run(ctx context.Context, args []string, out, log io.Writer) error {
	s := suites[0]
	if len(args) > 0 {
		if at := slices.IndexFunc(suites, func(s suite) bool { return s.name == args[0] }); at >= 0 {
			s, args = suites[at], args[1:]
		}
	}
	d := &driver{name: s.name, log: log, steal: host.NewStealFilter()}
	flags := flag.NewFlagSet("peers "+s.name, flag.ContinueOnError)
	flags.SetOutput(log)
	flags.StringVar(&d.programs, "programs", "bin", "`directory` with pulsemq and pulsebench")
	flags.StringVar(&d.clients, "clients", "", "`directory` created by tools/system/kafka/install")
	flags.StringVar(&d.out, "out", "", "`directory` for "+s.name+".md and "+s.name+".json")
	flags.IntVar(&d.runs, "runs", 5, "runs per contender; the median is reported")
	dir := flags.String("dir", ".", "`directory` on the disk to measure; test data is removed afterward")
	set := flags.String("set", "", "`KEY=VALUE,...` for PulseMQ's brokers")
	measure := s.declare(flags)
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return nil
	} else if err = cmp.Or(err, checkFlags(flags)); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(d.programs, "pulsemq")); err != nil {
		return fmt.Errorf("-programs: %w; run `make build` first", err)
	}
	d.settings = setArguments(list(*set, ",")...)
	d.report = report.NewComparison(s.title, d.runs, 0,
		report.NewEnvironment(core.Version, *dir).Public(command(flags)))
	d.report.BrokerArguments = d.settings
	err := (&fixture{driver: d, dir: *dir}).nested(func(f *fixture) error { return measure(ctx, f) })
	if len(d.report.Rows) == 0 {
		return err
	}
	return errors.Join(err, d.report.WriteTable(out), d.save())
}

// allOrNothing discards the results of a suite that fails, so that they can't be published.
func allOrNothing(measure func(context.Context, *fixture) error) func(context.Context, *fixture) error {
	return func(ctx context.Context, f *fixture) error {
		err := measure(ctx, f)
		if err != nil {
			f.report.Rows = nil
		}
		return err
	}
}

// checkFlags requires numbers and durations to be positive. Pauses and warmups may also be zero.
func checkFlags(flags *flag.FlagSet) (err error) {
	if flags.NArg() > 0 {
		var names []string
		for _, s := range suites {
			names = append(names, s.name)
		}
		return fmt.Errorf("unexpected argument %q: start with %s or `publish DIRECTORY`", flags.Arg(0),
			strings.Join(names, ", "))
	}
	flags.Visit(func(f *flag.Flag) {
		switch value := f.Value.(flag.Getter).Get(); value.(type) {
		case int, float64, time.Duration:
			if optional := f.Name == "rest" || strings.HasSuffix(f.Name, "warmup"); f.Value.String()[0] == '-' {
				err = errors.Join(err, fmt.Errorf("-%s %v: must not be negative", f.Name, value))
			} else if !optional && slices.Contains([]string{"0", "0s"}, f.Value.String()) {
				err = errors.Join(err, fmt.Errorf("-%s %v: must be positive", f.Name, value))
			}
		}
	})
	return err
}

// command returns the command that repeats the measurement, without local paths.
func command(flags *flag.FlagSet) string {
	words := strings.Fields(strings.TrimSuffix("bin/"+flags.Name(), " peers"))
	flags.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "programs", "dir", "out", "rabbitmq":
		case "clients":
			words = append(words, "-clients=bin/kafka")
		default:
			words = append(words, "-"+f.Name+"="+f.Value.String())
		}
	})
	return report.CommandLine(words)
}

// filterSteal does one run. If its steal time is too high, it removes what the run has recorded and repeats it.
func (d *driver) filterSteal(run func() error) error {
	var saved []report.Row
	for _, row := range d.report.Rows {
		saved = append(saved, row.Clone())
	}
	err := d.steal.Do(d.log, func() error {
		d.report.Rows = d.report.Rows[:len(saved)] // in place, because the caller may point to a row
		for i := range saved {
			d.report.Rows[i] = saved[i].Clone()
		}
		return run()
	})
	d.report.Environment.Steal = d.steal.Counts
	return err
}

// record adds one run's value to the report, and logs it.
func (d *driver) record(row, figure, unit string, value float64) {
	fmt.Fprintf(d.log, "%s: %s: %.6g %s\n", row, figure, value, unit)
	d.report.Row(row).Record(figure, unit, value)
}

// recordWarmup adds a value that was measured during a warmup to the report.
func (d *driver) recordWarmup(row, figure, unit string, value float64) {
	d.report.Row(row).RecordWarmupFigure(figure, unit, value)
}

// values returns a figure's value in each run, or nil if it was not measured.
func (d *driver) values(row, figure string) []float64 {
	if f := findFigure(d.report, row, figure); f != nil {
		return f.Values
	}
	return nil
}

func findFigure(c *report.Comparison, row, figure string) *report.Figure {
	if at := slices.IndexFunc(c.Rows, func(r report.Row) bool { return r.Name == row }); at >= 0 {
		return c.Rows[at].Figure(figure)
	}
	return nil
}

// addRatios gives every row that has both figures for all runs their ratio within each run. A CPU
// time can be zero in a short run, and then there is no ratio.
func (d *driver) addRatios(ours, theirs string) {
	for _, row := range d.report.Rows {
		values, baselines := d.values(row.Name, ours), d.values(row.Name, theirs)
		if len(values) == d.runs && len(baselines) == d.runs && !slices.Contains(baselines, 0) {
			d.report.Row(row.Name).Add(ours+" / "+theirs, report.UnitShare, report.Ratios(values, baselines))
		}
	}
}

// save writes the report files, if there is an output directory.
func (d *driver) save() error {
	if d.out == "" {
		return nil
	}
	file := filepath.Join(d.out, d.name)
	return errors.Join(os.MkdirAll(d.out, 0o777), report.WriteFile(file+".json", d.report.WriteJSON),
		report.WriteFile(file+".md", func(w io.Writer) error { return d.report.WriteMarkdown(w) }))
}

// list splits a flag's value. An empty value is an empty list.
func list(text, separators string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) })
}
