package main

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/ceiling"
)

// loopsDefault is the broker's default number of event loops: one per CPU not used by a shard.
func loopsDefault() int { return max(runtime.NumCPU()-max(runtime.NumCPU()/2, 1), 1) }

func newEcho(s *session) *cobra.Command {
	var listen string
	var loops, partitions int
	var records int64
	cmd := &cobra.Command{
		Use:   "echo",
		Short: "Run the no-op server that is the baseline for the ceiling and compare commands",
		Long: `Runs until interrupted, acknowledging every batch without storing it. Fetches are served from
memory. Every topic exists and has --partitions partitions with --records records each. The
listen address is printed to standard error as JSON.

pulsebench ceiling and compare start this server automatically.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if loops < 1 || loops > 64 || partitions < 1 || partitions > 1<<16 || records < 0 ||
				records > 1<<40 {
				return usagef("--loops must be 1 to 64 (got %d), --partitions must be 1 to 65536 (got %d), and --records must be 0 to 2^40 (got %d)",
					loops, partitions, records)
			}
			return ceiling.Serve(cmd.Context(), s.err,
				ceiling.EchoSpec{Address: listen, Loops: loops, Partitions: partitions,
					Records: records})
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0",
		"`address` to listen on; port 0 picks a free port")
	cmd.Flags().IntVar(&loops, "loops", loopsDefault(), "event loops")
	cmd.Flags().Int64Var(&records, "records", 0,
		"number of 256-byte records in each partition, rounded up to batches of 1000")
	cmd.Flags().IntVar(&partitions, "partitions", 128, "partitions per topic")
	return cmd
}
