package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTopicTrim(s *session) *cobra.Command {
	var partition uint32
	var keep string
	c := change{atOnce: true}
	cmd := &cobra.Command{
		Use:   "trim NAME -p PARTITION --before POSITION",
		Short: "Delete a partition's messages before an offset or time",
		Long: `Permanently deletes the messages before POSITION in one partition. The deletion is durable
when the command returns. Disk space is freed afterward, within seconds if the disk is
full.

POSITION is an offset, @TIME (the first message at or after that time), or end (delete
all). A time or end stops at the first message of an open transaction, and says so.
` + momentHelp + `

` + changeHelp,
		Example: `  pulsectl topic trim orders -p 0 --before 1000 --dry-run
  pulsectl topic trim orders -p 0 --before 1000
  pulsectl topic trim orders -p 0 --before @-7d`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			to, err := operate.ParsePosition("--before", keep, time.Now())
			if err != nil {
				return err
			}
			before, err := s.offsetAt(cmd.Context(), args[0], partition, to)
			if err != nil {
				return err
			}
			if _, exact := to.Offset(); !exact {
				s.noteBlockedTrim(cmd.Context(), args[0], partition, before)
			}
			if c.dryRun || s.asks(&c) {
				gone, err := s.trimmed(cmd.Context(), args[0], partition, before)
				if err != nil {
					return err
				}
				if c.dryRun {
					return s.printTrimmed(gone)
				}
				fmt.Fprint(s.err, lossesText(&gone.Losses, true))
				if err := s.confirm(cmd.Context(),
					fmt.Sprintf("Delete %s from topic %s partition %d",
						counted(gone.Records, "message"), gone.Topic, partition)); err != nil {
					return err
				}
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				start, err := a.DeleteRecords(ctx, args[0], partition, before)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, struct {
						Topic          string `json:"topic"`
						Partition      uint32 `json:"partition"`
						LogStartOffset int64  `json:"log_start_offset"`
					}{args[0], partition, start})
				}
				_, err = fmt.Fprintf(s.out, "topic %s partition %d starts at offset %d\n", args[0],
					partition, start)
				return err
			})
		},
	}
	cmd.Flags().Uint32VarP(&partition, "partition", "p", 0, "partition to trim (required)")
	cmd.Flags().StringVar(&keep, "before", "", "first message to keep: OFFSET, @TIME or end (required)")
	c.flags(cmd)
	_ = cmd.MarkFlagRequired("partition")
	_ = cmd.MarkFlagRequired("before")
	return cmd
}

// offsetAt resolves a position to an offset. A time after the last record resolves to the log end.
func (s *session) offsetAt(ctx context.Context, topic string, partition uint32,
	at operate.Position) (offset int64, err error) {
	if offset, is := at.Offset(); is {
		return offset, nil
	}
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		// Read the log end first, so that records that arrive in between are kept.
		ends, err := a.ListOffsets(ctx, topic, pulsemq.OffsetLatest())
		if err != nil {
			return err
		}
		found, err := a.ListOffsets(ctx, topic, at.Spec())
		if err != nil {
			return err
		}
		for _, o := range slices.Concat(ends, found) {
			switch {
			case o.Partition != partition:
			case o.Err != nil:
				return fmt.Errorf("partition %d: %w", partition, o.Err)
			case o.Found():
				offset = o.Offset
			}
		}
		if int(partition) >= len(ends) {
			return usagef("-p %d: topic %s has %s", partition, topic,
				counted(len(ends), "partition"))
		}
		return nil
	})
	return offset, err
}

// noteBlockedTrim reports the messages that a trim keeps only because a transaction is open.
func (s *session) noteBlockedTrim(ctx context.Context, topic string, partition uint32, before int64) {
	_ = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error { // the trim reports any error
		d, err := a.DescribeTopic(ctx, topic)
		d.Partitions = slices.DeleteFunc(d.Partitions, func(p pulsemq.PartitionDescription) bool {
			return p.Number != partition || p.HighWatermark > before
		})
		s.noteBlocked(&d)
		return err
	})
}

// trimmedPartition is a partition in JSON output of a dry run of trim.
type trimmedPartition struct {
	Topic          string `json:"topic"`
	Partition      uint32 `json:"partition"`
	LogStartOffset int64  `json:"log_start_offset"` // after the trim
	Records        int64  `json:"records"`          // offsets to be removed
	Executed       bool   `json:"executed"`
	operate.Losses
}

func (s *session) trimmed(ctx context.Context, topic string, partition uint32,
	before int64) (gone trimmedPartition, err error) {
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		d, err := a.AwaitLeaders(ctx, topic, partition)
		if err != nil {
			return err
		}
		if int(partition) >= len(d.Partitions) {
			return usagef("-p %d: topic %s has %s", partition, topic,
				counted(len(d.Partitions), "partition"))
		}
		p := &d.Partitions[partition]
		if before > p.HighWatermark && before <= p.ActualHighWatermark {
			return fmt.Errorf("--before %d is past an open transaction at offset %d: trim again when it has ended",
				before, p.HighWatermark)
		}
		if before > p.HighWatermark {
			return fmt.Errorf("--before %d is past the end of topic %q partition %d (log start %d, high watermark %d)",
				before, topic, partition, p.LogStartOffset, p.HighWatermark)
		}
		start := max(before, p.LogStartOffset)
		gone = trimmedPartition{Topic: topic, Partition: partition, LogStartOffset: start,
			Records: start - p.LogStartOffset,
			Losses:  operate.TrimLosses(ctx, a, topic, []operate.Move{{Partition: partition, To: start}})}
		return nil
	})
	return gone, err
}

func (s *session) printTrimmed(gone trimmedPartition) error {
	if s.output == outputJSON {
		return printJSON(s, gone)
	}
	_, err := fmt.Fprintf(s.out,
		"topic %s partition %d would start at offset %d and lose %s; nothing was deleted\n%s",
		gone.Topic, gone.Partition, gone.LogStartOffset, counted(gone.Records, "message"),
		lossesText(&gone.Losses, true))
	return err
}
