package main

import (
	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/workload"
)

func newProduce(s *session) *cobra.Command {
	w := new(runFlags)
	cmd := &cobra.Command{
		Use:   "produce",
		Short: "Measure producing, and read back what was stored",
		Long: `Sends records and measures how many the broker acknowledges and how long that takes; then
reads them back and verifies each of them.

Flat out, --in-flight requests are kept unanswered on each of --connections. With --rate
they are sent on a schedule instead, and the latency of each counts from when it was due:
a broker that stalls is seen in everything that had to wait for it.`,
		Example: `  pulsebench produce --partitions 128 --durability sync --duration 30s
  pulsebench produce --batch-records 1 --connections 64 --in-flight 32
  pulsebench produce --batch-records 1 --connections 1 --in-flight 1 --hdr one.hgrm
  pulsebench produce --sdk --producers 2 --records 5000000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := w.validate(cmd); err != nil {
				return err
			}
			return w.run(cmd.Context(), s, (*workload.Run).Produce)
		},
	}
	w.addShared(cmd)
	w.addSending(cmd)
	cmd.Flags().BoolVar(&w.CountOnly, "count-only", false,
		"compare offsets instead of reading back: for a run that outlasts the topic's retention")
	complete(cmd)
	return cmd
}
