package main

import (
	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/workload"
)

func newProduce(s *session) *cobra.Command {
	w := new(runFlags)
	cmd := &cobra.Command{
		Use:   "produce",
		Short: "Measure produce performance and verify the stored records",
		Long: `Sends records, measures throughput and acknowledgment latency, and then reads the records
back to verify them.

By default, each connection keeps --in-flight requests outstanding. With --rate, requests
follow a fixed schedule and latency counts from the scheduled time, so a broker stall shows
up in every request that it delayed.`,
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
		"verify only the offsets, for runs that outlast the topic's retention")
	complete(cmd)
	return cmd
}
