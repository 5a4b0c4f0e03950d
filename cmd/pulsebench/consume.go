package main

import (
	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/workload"
)

func newConsume(s *session) *cobra.Command {
	w := new(runFlags)
	cmd := &cobra.Command{
		Use:   "consume",
		Short: "Measure how fast a topic is consumed from start to end",
		Long: `Reads a topic from its oldest record up to its current end, and measures throughput. It
verifies offsets and checksums, and that records from earlier pulsebench runs appear once
and in order.

An empty or missing topic is first filled with --records records, all of which must be read
back. Otherwise, --records and --duration limit how much is read.

With --group, the consumers join a consumer group and commit every second. The group is reset
to the oldest record and must have no other members. Redeliveries count as duplicates.

With --queue, they join a queue group in the same way and ack each message individually. A
message counts once its ack is on disk. Order is not checked.

Latency is the duration of one FETCH, or of one Poll with --sdk. With --queue, it is the time
from receiving a message until its ack is on disk.`,
		Example: `  pulsebench consume --topic orders
  pulsebench consume --topic fresh --records 10000000 --partitions 16
  pulsebench consume --sdk --consumers 2
  pulsebench consume --sdk --group billing --consumers 16
  pulsebench consume --sdk --queue emails --consumers 32 --prefetch 256`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			w.Producers = 1
			if err := w.validate(cmd); err != nil {
				return err
			}
			return w.run(cmd.Context(), s, (*workload.Run).Consume)
		},
	}
	w.addShared(cmd)
	w.addReading(cmd)
	complete(cmd)
	return cmd
}
