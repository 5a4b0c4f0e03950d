package main

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/table"
)

const (
	ladderStepDefault = 30 * time.Second
	soakStepDefault   = 5 * time.Minute
	soakStepsDefault  = 12
	soakStepsMax      = 10_000
	soakRateDefault   = 100_000
	ladderRateMax     = 1_000_000_000
)

func newLadder(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ladder",
		Short: "Measure latency, CPU, memory and disk use at rising rates",
		Long: `Produces 256-byte records to a sync topic at each of --rates, until the broker achieves less
than 99% of one. Up to 10,000 records a second are sent one by one, and more in batches.
Segments roll and retention deletes them during every step, so the disk needs about 6 GiB.

After each step, it sends the same load to a no-op server and measures the disk alone. Both
servers first run at each rate for --warmup. Those results are on separate lines.`,
		Example: `  pulsebench ladder --dir /mnt/nvme --svg ladder.svg
  pulsebench ladder --rates 3000,10000 --step-duration 1m --json ladder.json`,
	}
	f := newLadderFlags(s, cmd, ladderStepDefault)
	rates := cmd.Flags().IntSlice("rates", []int{1e3, 1e4, 1e5, 5e5, 1e6, 5e6, 1e7}, "comma-separated `rates` in records per second, in rising order")
	svgFile := cmd.Flags().String("svg", "", "write the chart to `file`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*rates) == 0 || !slices.IsSorted(*rates) || (*rates)[0] < 1 || slices.Max(*rates) > ladderRateMax {
			return usagef("--rates %v: must be in rising order, and each 1 to %d", *rates, ladderRateMax)
		}
		if err := f.validate(); err != nil {
			return err
		}
		var offered []float64
		for _, rate := range *rates {
			offered = append(offered, float64(rate))
		}
		out, err := f.Climb(cmd.Context(), offered)
		if out == nil || len(out.Steps) == 0 {
			return err
		}
		if *svgFile != "" {
			err = errors.Join(err, report.WriteFile(*svgFile, out.WriteChart))
		}
		return errors.Join(s.write(f.jsonFile, out), err)
	}
	return cmd
}

func newSoak(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "soak",
		Short: "Check that latency and memory stay level over a long run",
		Long: `Repeats one step of pulsebench ladder on the same broker and topic, for an hour by default.

The exit code is 1 if a step can't be sustained, or if latency or memory drifts. It ignores
the first step, and compares the first third of the others with the last third. p50 may grow
by half plus 0.2 ms, p99 may double plus 2 ms, and memory may grow by a tenth plus 16 MB.`,
		Example: `  pulsebench soak --dir /mnt/nvme
  pulsebench soak --rate 10000 --steps 48 --step-duration 30m --json soak.json`,
	}
	f := newLadderFlags(s, cmd, soakStepDefault)
	rate := cmd.Flags().Int("rate", soakRateDefault, "records per second")
	steps := cmd.Flags().Int("steps", soakStepsDefault, "number of steps")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *rate < 1 || *rate > ladderRateMax || *steps < report.SoakStepsMin || *steps > soakStepsMax {
			return usagef("--rate must be 1 to %d (got %d), and --steps must be %d to %d (got %d)",
				ladderRateMax, *rate, report.SoakStepsMin, soakStepsMax, *steps)
		}
		if f.Brokers != "" && f.Admin == "" {
			return usagef("--brokers %s: add --admin, so that the broker's memory can be checked", f.Brokers)
		}
		if err := f.validate(); err != nil {
			return err
		}
		out, err := f.Soak(cmd.Context(), float64(*rate), *steps)
		if len(out.Steps) == 0 {
			return err
		}
		return errors.Join(s.write(f.jsonFile, out), err)
	}
	return cmd
}

// ladderFlags holds the flags that ladder and soak share.
type ladderFlags struct {
	table.Ladder
	jsonFile string
}

func newLadderFlags(s *session, cmd *cobra.Command, step time.Duration) *ladderFlags {
	f := &ladderFlags{Ladder: table.Ladder{Bench: newBench(s)}}
	f.Runs, cmd.Args = 1, cobra.NoArgs
	addBroker(cmd, &f.Bench)
	addDir(cmd, &f.Bench)
	cmd.Flags().DurationVar(&f.Duration, "step-duration", step, "duration of each step")
	cmd.Flags().StringVar(&f.jsonFile, "json", "",
		"write all steps as JSON to `file`; with -, JSON goes to stdout and the table to stderr")
	return f
}

func (f *ladderFlags) validate() error {
	if f.Duration <= 0 {
		return usagef("--step-duration %v: must be positive", f.Duration)
	}
	if err := validateBench(&f.Bench); err != nil {
		return err
	}
	return findProgram(&f.Bench)
}
