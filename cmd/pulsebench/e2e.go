package main

import (
	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/workload"
)

func newEndToEnd(s *session) *cobra.Command {
	w := new(runFlags)
	cmd := &cobra.Command{
		Use:   "e2e",
		Short: "Produce and consume concurrently, and measure end-to-end latency",
		Long: `Produces and consumes at the same time, verifying records as they arrive. Latency runs from
a batch's scheduled send time until it is read.

Without --sdk, it uses as many connections for reading as for sending, with one long poll per partition.
With --group, the consumers join a consumer group, which is reset to the end of the topic and
must have no other members. With --queue, they join a queue group and ack each message
individually, in any order.`,
		Example: `  pulsebench e2e --rate 100000 --batch-records 10 --partitions 8 --duration 1m
  pulsebench e2e --sdk --producers 1 --consumers 1 --rate 10000
  pulsebench e2e --sdk --group billing --consumers 4 --rate 10000
  pulsebench e2e --sdk --queue emails --consumers 4 --prefetch 64 --rate 10000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := w.validate(cmd); err != nil {
				return err
			}
			return w.run(cmd.Context(), s, (*workload.Run).EndToEnd)
		},
	}
	w.addShared(cmd)
	w.addSending(cmd)
	w.addReading(cmd)
	complete(cmd)
	return cmd
}
