package main

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

func newProduce(s *session) *cobra.Command {
	return s.runCommand(&cobra.Command{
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
	})
}

func newConsume(s *session) *cobra.Command {
	return s.runCommand(&cobra.Command{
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
	})
}

func newEndToEnd(s *session) *cobra.Command {
	return s.runCommand(&cobra.Command{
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
	})
}

// runCommand completes produce, consume or e2e.
func (s *session) runCommand(cmd *cobra.Command) *cobra.Command {
	w := newRunFlags(cmd)
	if cmd.Use == "produce" {
		cmd.Flags().BoolVar(&w.CountOnly, "count-only", false,
			"verify only the offsets, for runs that outlast the topic's retention")
	}
	complete(cmd)
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := w.validate(cmd); err != nil {
			return err
		}
		r, err := w.Open(cmd.Context(), s.err)
		if err != nil {
			return err
		}
		result, latency, err := r.Measure(cmd.Context(), cmd.Use)
		if result == nil {
			return err
		}
		if w.hdrFile != "" {
			err = errors.Join(err, report.WriteFile(w.hdrFile,
				func(out io.Writer) error { return report.WriteHDR(out, latency) }))
		}
		return errors.Join(err, s.write(w.jsonFile, result), workload.Judge(result))
	}
	return cmd
}
