package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/table"
)

const (
	sweepFromDefault      = 10_000
	sweepPrecisionDefault = 0.05
	sweepStepsDefault     = 30
	sweepAchievedDefault  = 0.99
	sweepP99Default       = 20 * time.Millisecond
)

func newSweep(s *session) *cobra.Command {
	var sw table.Sweeper
	var jsonFile, svgFile string
	cmd := &cobra.Command{
		Use:   "sweep",
		Short: "Find the highest sustainable rate and plot latency against throughput",
		Long: `Finds the saturation point, which is the highest rate that passes for --step-duration. A step
passes if it reaches the --achieved fraction of its rate with a p99 below --p99-max. The rate
doubles until a step fails, and a binary search then narrows it down to --precision.

With --scout-duration, the search uses shorter steps. The rate that it finds is then tested for
the full --step-duration. If that test fails, the rate is lowered in steps of twice --precision
until one passes.

Every step is verified. Each step creates and deletes its own topic, so the disk needs space
for only one. If the topic already exists, it is used and kept.`,
		Example: `  pulsebench sweep --partitions 128 --durability sync --record-size 1KB --batch-records 100 --svg sweep.svg
  pulsebench sweep --batch-records 1 --connections 64 --in-flight 32 --step-duration 10s --json sweep.json`,
		Args: cobra.NoArgs,
	}
	w, produceArgs := borrowProduceFlags(cmd, "duration", "records", "rate", "json", "hdr", "acks")
	flags := cmd.Flags()
	addSweeper(cmd, &sw)
	flags.StringVar(&jsonFile, "json", "",
		"write all steps as JSON to `file`; with -, JSON goes to stdout and the table to stderr")
	flags.StringVar(&svgFile, "svg", "", "write the chart to `file`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		args := produceArgs()
		if err := validateSweeper(&sw); err != nil {
			return err
		}
		b := newBench(s)
		if _, err := parseRun(args); err != nil {
			return err
		}
		out, err := sw.Run(cmd.Context(), &b, &host.Server{Address: w.Brokers, Admin: w.Admin},
			args, w.dataDir)
		if err != nil {
			return err
		}
		return writeSweep(s, out, jsonFile, svgFile)
	}
	return cmd
}

// addSweeper declares the flags for the saturation search and for when a step passes.
func addSweeper(cmd *cobra.Command, sw *table.Sweeper) {
	flags := cmd.Flags()
	flags.Float64Var(&sw.From, "from", sweepFromDefault, "starting `rate` in records per second")
	flags.Float64Var(&sw.Precision, "precision", sweepPrecisionDefault,
		"precision of the result, as a fraction")
	flags.IntVar(&sw.Steps, "steps", sweepStepsDefault, "maximum number of rates to try")
	flags.Float64Var(&sw.Achieved, "achieved", sweepAchievedDefault,
		"fraction of the offered rate that a step must achieve")
	flags.DurationVar(&sw.P99, "p99-max", sweepP99Default,
		"p99 latency limit for a step")
	flags.DurationVar(&sw.StepDuration, "step-duration", stepDurationDefault,
		"how long a rate must be sustained")
	flags.DurationVar(&sw.Scout, "scout-duration", sw.Scout,
		"duration of each step while searching for the highest rate; 0 uses --step-duration")
}

func validateSweeper(sw *table.Sweeper) error {
	if sw.From <= 0 || sw.From > 1e12 || sw.Precision <= 0 || sw.Precision > 1 || sw.Steps < 1 ||
		sw.Steps > 1000 {
		return usagef("--from must be positive (got %v), --precision must be above 0 and at most 1 (got %v), and --steps must be 1 to 1000 (got %d)",
			sw.From, sw.Precision, sw.Steps)
	}
	if sw.Achieved <= 0 || sw.Achieved > 1 || sw.P99 <= 0 || sw.StepDuration <= 0 {
		return usagef("--achieved must be above 0 and at most 1 (got %v), --p99-max must be positive (got %v), and --step-duration must be positive (got %v)",
			sw.Achieved, sw.P99, sw.StepDuration)
	}
	if sw.Scout < 0 || sw.Scout > sw.StepDuration {
		return usagef("--scout-duration %v: must be between 0 and --step-duration (%v)", sw.Scout,
			sw.StepDuration)
	}
	return nil
}

// writeSweep prints the table and writes the requested files.
func writeSweep(s *session, out *report.Sweep, jsonFile, svgFile string) error {
	if err := s.write(jsonFile, out); err != nil {
		return err
	}
	if svgFile != "" {
		if err := report.WriteFile(svgFile, out.WriteChart); err != nil {
			return err
		}
	}
	if out.Knee == 0 {
		return fmt.Errorf("none of the %d rates passed: lower --from or raise --p99-max",
			len(out.Steps))
	}
	return nil
}
