package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

const (
	figureRate = "rate"

	// warmupRecords limits the warmup of a bulk load, which would otherwise use up the run's memory
	// or disk space.
	warmupRecords = 1_000_000
)

var errDiskShort = errors.New("low disk space")

// series is one invocation of the contests.
type series struct {
	*fixture
	duration, sustained, warmup, jvmWarmup, rest time.Duration
	burst, keepFree                              core.Size
	streams                                      []int
	kafka                                        kafkaJVMs
}

func declareContests(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(series)
	flags.DurationVar(&s.duration, "duration", 6*time.Second, "duration of each run")
	flags.DurationVar(&s.sustained, "sustained", 5*time.Minute, "duration of the sustained contest")
	flags.DurationVar(&s.warmup, "warmup", 2*time.Second, "duration of the warmup before each run, which is reported separately")
	flags.DurationVar(&s.jvmWarmup, "jvm-warmup", 20*time.Second, "Kafka's warmup time per batch size")
	flags.DurationVar(&s.rest, "rest", 3*time.Second, "pause before each turn, to let the disk settle")
	burst := flags.String("burst", "4000000000", "payload `size` of the burst contest")
	keepFree := flags.String("keep-free", "5GiB", "stop if free disk space falls below this `size`")
	streams := flags.String("streams", "1,8,128",
		"stream `counts` for JetStream, and partition counts for a PulseMQ cluster")
	names := flags.String("contests", "",
		"`names` of the contests to run, each with optional peers, as in burst:none+kafka "+
			"(default: the NATS contests, or the short contests if -clients is set)")
	keys := flags.String("peers", "", "`keys` of the brokers to measure (default: all): "+peerKeys())
	return func(ctx context.Context, f *fixture) error {
		s.fixture, f.report.Duration = f, s.duration.Seconds()
		sizesErr := s.parse(*burst, *keepFree, *streams)
		usual := "singles,batches,cluster"
		if f.clients != "" {
			usual = "one-1,one-2,one-4,one-64,singles:sync+echo,burst,clients"
		}
		chosen, err := s.choose(cmp.Or(*names, usual), *keys)
		err = errors.Join(sizesErr, err)
		for i := 0; i < len(chosen) && err == nil; i++ {
			err = s.run(ctx, chosen[i])
		}
		return err
	}
}

// parse fills in the options that flags give as text, and reports all errors at once.
func (s *series) parse(burst, keepFree, streams string) (errs error) {
	var err error
	if s.burst, err = core.ParseSize(burst); err != nil || s.burst < 8<<20 {
		errs = fmt.Errorf("-burst %s: must be a size of at least 8MiB", burst)
	}
	if s.keepFree, err = core.ParseSize(keepFree); err != nil {
		errs = errors.Join(errs, fmt.Errorf("-keep-free: %w", err))
	}
	for text := range strings.SplitSeq(streams, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > 1000 {
			return errors.Join(errs, fmt.Errorf("-streams %s: must be comma-separated numbers from 1 to 1000", streams))
		}
		s.streams = append(s.streams, n)
	}
	return errs
}

// row returns the name of an entry's row in the report.
func (c contest) row(e entry) string {
	if strings.HasPrefix(e.key, "nats") {
		return fmt.Sprintf("%s: %s, %d streams", c.name, e.key, e.partitions)
	}
	return fmt.Sprintf("%s: %s, %d partitions", c.name, e.key, e.partitions)
}

// run gives every entry one turn per run. If a peer other than the first fails, the others continue.
func (s *series) run(ctx context.Context, c contest) error {
	for range s.runs {
		for i, e := range c.entries {
			row := s.report.Row(c.row(e))
			if row.Workload = peerOf(e.key).name; row.Skipped != "" {
				continue
			}
			o, err := s.turn(ctx, c, e, row)
			if err == nil {
				s.recordOutcome(row, o)
			} else if ctx.Err() != nil || i == 0 || errors.Is(err, errDiskShort) {
				return fmt.Errorf("%s: %w", row.Name, err)
			} else {
				row.Figures, row.Warmup, row.Skipped = nil, nil, report.WithoutPaths(err.Error())
				fmt.Fprintf(s.log, "%s: %v\n", row.Name, err)
			}
		}
	}
	s.compare(c)
	return s.save()
}

// turn starts a peer with new data, warms it up and measures it. It records the warmup in the row.
func (s *series) turn(ctx context.Context, c contest, e entry, row *report.Row) (o outcome, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go s.watchDisk(ctx, cancel)
	if err := sleep(ctx, s.rest); err != nil {
		return o, err
	}
	err = s.nestedRun(func(f *fixture) error {
		measure, err := peerOf(e.key).start(ctx, &turn{fixture: f, series: s, row: row, nodes: c.nodes, partitions: e.partitions})
		if warmup := c.shape; err == nil && s.warmup > 0 {
			if warmup.duration = s.warmup; warmup.bulk() {
				warmup.records = warmupRecords
			}
			if o, err = measure(ctx, warmup); err == nil {
				o.recordWarmup(row, "")
			}
		}
		if err == nil {
			s.steal.EndSetup()
			o, err = measure(ctx, c.shape)
		}
		if err == nil && o.Acked == 0 {
			return errors.New("nothing was acknowledged")
		}
		return err
	})
	return o, cmp.Or(context.Cause(ctx), err) // the cause is more useful than a killed client's error
}

// watchDisk ends a turn when free space runs low.
func (s *series) watchDisk(ctx context.Context, cancel context.CancelCauseFunc) {
	for err := error(nil); err == nil; err = sleep(ctx, 250*time.Millisecond) {
		if free, err := host.FreeBytes(s.dir); err != nil {
			cancel(err)
		} else if free < uint64(s.keepFree) {
			cancel(fmt.Errorf("%w: %.1f GB are free, -keep-free is %v; free some space or use another -dir",
				errDiskShort, float64(free)/1e9, s.keepFree))
		}
	}
}

func (s *series) recordOutcome(row *report.Row, o outcome) {
	rate := o.rate()
	s.record(row.Name, figureRate, report.UnitRecords, rate)
	if o.P50 > 0 {
		row.Record("p50", report.UnitMillis, report.Millis(o.P50))
		row.Record("p99", report.UnitMillis, report.Millis(o.P99))
		row.Record("p99.9", report.UnitMillis, report.Millis(o.P999))
	}
	if len(o.BySecond) > 1 {
		row.Record("slowest second / average", report.UnitShare, slices.Min(o.BySecond)/rate)
	}
	if o.Rejected > 0 {
		row.Record("rejected", report.UnitRequests, float64(o.Rejected))
	}
	row.Notes = list(o.Version, "")
}

// fastest returns the row of a peer's fastest entry in a contest, or an empty row.
func fastest(c *report.Comparison, contest, key string) (best report.Row) {
	for _, row := range c.Rows {
		if rate := row.Figure(figureRate); rate != nil && strings.HasPrefix(row.Name, contest+": "+key+",") &&
			(best.Name == "" || rate.Median > best.Figure(figureRate).Median) {
			best = row
		}
	}
	return best
}

// compare adds the contest's summary: the first peer's rate relative to the others, and the
// thresholds whose peers have results.
func (s *series) compare(c contest) {
	var ratios []threshold
	for _, e := range c.entries {
		if first := c.entries[0].key; e.key != first {
			ratios = append(ratios, threshold{figureRate, first, "/", e.key, nil})
		}
	}
	s.report.Row(c.name).Workload = c.description
	for _, t := range append(ratios, c.thresholds...) {
		ours := s.values(fastest(s.report, c.name, t.ours).Name, t.figure)
		theirs := s.values(fastest(s.report, c.name, t.theirs).Name, t.figure)
		if ours == nil || theirs == nil {
			continue
		}
		what := fmt.Sprintf("%s, %s %s %s", t.figure, t.ours, t.operator, t.theirs)
		unit, values := report.UnitMillis, slices.Clone(ours)
		switch t.operator {
		case "/":
			unit, values = report.UnitShare, report.Ratios(ours, theirs)
		case "-":
			for run := range min(len(ours), len(theirs)) {
				values[run] -= theirs[run]
			}
		default:
			what = t.figure + ", " + t.ours
		}
		summary := s.report.Row(c.name)
		if summary.Figure(what) == nil {
			summary.Add(what, unit, values)
		}
		summary.Figure(what).Check(t.bound)
	}
}
