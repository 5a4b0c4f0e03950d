package table

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// measureFunc measures a row.
type measureFunc = func(context.Context, *Table, *report.Row) error

// runs are the results of one workload, one per run.
type runs []*report.Result

// A quantity is a number that a result has, and its unit.
type quantity struct {
	unit string
	of   func(*report.Result) float64
}

var (
	recordRate  = quantity{report.UnitRecords, func(r *report.Result) float64 { return r.RecordsPerSecond }}
	byteRate    = quantity{report.UnitBytes, func(r *report.Result) float64 { return r.MegabytesPerSecond }}
	serverCores = quantity{report.UnitCores, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }}
	clientCores = quantity{report.UnitCores, func(r *report.Result) float64 { return cores(r.CPUSeconds, r) }}
	p50         = quantity{report.UnitMillis, func(r *report.Result) float64 { return r.Latency.P50 }}
	p99         = quantity{report.UnitMillis, func(r *report.Result) float64 { return r.Latency.P99 }}
	p999        = quantity{report.UnitMillis, func(r *report.Result) float64 { return r.Latency.P999 }}
)

func (rs runs) values(q quantity) (values []float64) {
	for _, r := range rs {
		values = append(values, q.of(r))
	}
	return values
}

// add adds a quantity of each run to a row.
func (rs runs) add(row *report.Row, figure string, q quantity) { row.Add(figure, q.unit, rs.values(q)) }

// addRatio adds the ratio of each run's rate to that of the baseline's run.
func (rs runs) addRatio(row *report.Row, figure string, baseline runs) {
	row.Add(figure, report.UnitShare, report.Ratios(rs.values(recordRate), baseline.values(recordRate)))
}

// addLatencies adds the broker's latencies. Without a rate limit, they mostly reflect the queue depth.
func (rs runs) addLatencies(row *report.Row) {
	if rs[0].Latency != nil {
		rs.add(row, "p50", p50)
		rs.add(row, figureP99, p99)
		rs.add(row, figureP999, p999)
	}
	for i, r := range rs {
		if r.Limited != nil {
			row.Notes = append(row.Notes, fmt.Sprintf("in run %d, %s", i+1, r.Limited))
		}
	}
}

// addCores adds the CPU use of the broker and the client.
func (rs runs) addCores(row *report.Row) {
	rs.add(row, figureCPU, serverCores)
	rs.add(row, "client's processors", clientCores)
}

// addMemory adds the broker's memory at the end of each run, if its admin port is known.
func (rs runs) addMemory(row *report.Row) {
	for _, r := range rs {
		if r.BrokerResources != nil {
			row.Record(figureResident, report.UnitMemory, megabytes(r.BrokerResources.Resident))
		}
	}
}

// repeat calls run --runs times, and logs the figures that it records. If a run fails, the figures of
// all runs are removed.
func (b *Bench) repeat(row *report.Row, run func() error) error {
	_, err := b.collect(row, func() (*report.Result, error) { return nil, run() })
	return err
}

// collect is like repeat, and also returns the results of the runs that were not discarded.
func (b *Bench) collect(row *report.Row, run func() (*report.Result, error)) (runs, error) {
	before, results := len(row.Figures), make(runs, b.Runs)
	for i := range b.Runs {
		saved := row.Clone()
		if err := b.filterSteal(func() (err error) {
			*row = saved.Clone()
			results[i], err = run()
			return err
		}); err != nil {
			row.Figures = row.Figures[:before]
			return nil, err
		}
		if len(row.Figures) > before {
			b.logf("%s: run %d of %d: %s", row.Name, i+1, b.Runs, (&report.Row{Figures: row.Figures[before:]}).Latest())
		}
	}
	return results, nil
}

// alternate measures the workloads in turn, --runs times, and returns the results of each.
func (b *Bench) alternate(ctx context.Context, row *report.Row, specs ...runSpec) ([]runs, error) {
	all := make([]runs, len(specs))
	for run := range b.Runs {
		var rates []string
		for i, s := range specs {
			result, err := b.measureFiltered(ctx, s)
			if err != nil {
				return nil, err
			}
			all[i] = append(all[i], result)
			rates = append(rates, strings.TrimSpace(fmt.Sprintf("%.0f records/s %s", result.RecordsPerSecond, s.label)))
		}
		b.logf("%s: run %d of %d: %s", row.Name, run+1, b.Runs, strings.Join(rates, ", "))
	}
	return all, nil
}

// alternateTimed is like alternate for workloads that run for --duration. It warms them up first.
func (b *Bench) alternateTimed(ctx context.Context, row *report.Row, specs ...runSpec) ([]runs, error) {
	var timed []runSpec
	for _, s := range specs {
		if err := b.warmUp(ctx, row, s); err != nil {
			return nil, err
		}
		s.args = lasting(s.args, b.Duration)
		timed = append(timed, s)
	}
	return b.alternate(ctx, row, timed...)
}

// warmUp runs a workload for --warmup, and adds the result to the row's warmup figures.
func (b *Bench) warmUp(ctx context.Context, row *report.Row, s runSpec) error {
	result, err := b.measureWarmup(ctx, s)
	if result != nil {
		row.RecordWarmup(s.label, result.RecordsPerSecond, result.Latency)
	}
	return err
}

// measureWarmup runs a workload for --warmup. If that is 0, the result is nil.
func (b *Bench) measureWarmup(ctx context.Context, s runSpec) (*report.Result, error) {
	if b.Warmup == 0 {
		return nil, nil
	}
	s.args, s.allowEmpty = lasting(s.args, b.Warmup), true
	result, err := b.measure(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	return result, nil
}

// withBroker calls do with the broker from --brokers, or else with a new one that has additional
// arguments. It stops a new broker afterward.
func (b *Bench) withBroker(more []string, do func(*host.Server) error) error {
	if b.Brokers != "" {
		return do(&host.Server{Address: b.Brokers, Admin: b.Admin})
	}
	broker, err := host.StartBroker(b.Program, b.Dir, with(b.BrokerArguments(), more...)...)
	if err != nil {
		return err
	}
	defer broker.Destroy()
	return errors.Join(do(broker), broker.Stop())
}

// withClient is like withBroker, and also connects a client.
func (b *Bench) withClient(ctx context.Context, more []string, do func(*host.Server, *pulsemq.Client) error) error {
	return b.withBroker(more, func(broker *host.Server) error {
		client, err := link.Connect(ctx, broker.Address)
		if err != nil {
			return err
		}
		defer client.Close()
		return do(broker, client)
	})
}

// onBroker returns a row whose runs share one broker.
func onBroker(measure func(context.Context, *Table, *host.Server, *report.Row) error) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		return t.withBroker(nil, func(broker *host.Server) error { return measure(ctx, t, broker, row) })
	}
}

// onNewBrokers returns a row that starts a broker for each run.
func onNewBrokers(run func(context.Context, *Table, *host.Server, *report.Row) error) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		return t.repeat(row, func() error { return onBroker(run)(ctx, t, row) })
	}
}

// addCommand adds a command that repeats a run.
func addCommand(row *report.Row, args []string) {
	row.Commands = append(row.Commands, "bin/pulsebench "+report.CommandLine(args))
}

// setRowCommand makes the command that repeats the whole row its only one.
func setRowCommand(row *report.Row, flags ...string) {
	row.Commands = nil
	addCommand(row, append([]string{"table", "--rows=" + row.Name}, flags...))
}

// lasting returns a copy of args that runs for a duration.
func lasting(args []string, d time.Duration) []string { return with(args, "--duration", d.String()) }

// sleep waits for a duration, unless ctx ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
}

func megabytes(n int64) float64 { return float64(n) / 1e6 }

// nextRun returns the number of the run that a row has not recorded yet.
func nextRun(row *report.Row) int {
	if len(row.Figures) == 0 {
		return 1
	}
	return len(row.Figures[0].Values) + 1
}
