//go:build unix

package main

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func newDebugExport(s *session) *cobra.Command {
	var id, from uint64
	var journalDir, quarantined string
	var includeOpen bool
	cmd := &cobra.Command{
		Use:   "export DIR --partition-id ID",
		Short: "Print the messages of a replica",
		Long: `Prints the messages of one replica in a stopped broker's data directory, one JSON object per
line, in the format that produce --input json reads. Use it to recover the messages of a
replica that was set aside. The node's log has the partition ID and the first offset.

The output can end with messages that were never acknowledged. It leaves out transactions
that have not committed, and messages that are only in the bucket. If the replica is corrupt,
the command prints the remaining messages and exits with 1.`,
		Example: `  pulsectl debug export ./data --partition-id 4294967312 --from 1200 > lost.json
  pulsectl produce orders --input json < lost.json`,
		Args: oneArgument("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if id == 0 {
				return usagef("--partition-id is required; the node's log has it as partition_id")
			}
			dir, err := posix.OpenDir(args[0], posix.DirOptions{Lock: true})
			if err != nil {
				return err
			}
			defer dir.Close()
			journal, err := openJournalDir(dir, journalDir, false)
			if err != nil {
				return err
			}
			if journal != dir {
				defer journal.Close()
			}
			out := &exportedLines{out: bufio.NewWriterSize(s.out, outputBufferBytes),
				from: core.Offset(min(from, math.MaxInt64))}
			summary, err := inspect.Export(dir.FS(), journal.FS(), inspect.ExportOptions{
				Partition: core.PartitionID(id), From: out.from, Undecided: includeOpen, Quarantined: quarantined}, out.print)
			if err := errors.Join(err, out.out.Flush()); err != nil {
				return err
			}
			fmt.Fprintf(s.err, "exported %s\n", counted(out.count, "message"))
			if summary.Aborted > 0 {
				fmt.Fprintf(s.err, "left out %d from aborted transactions\n", summary.Aborted)
			}
			if summary.Undecided > 0 {
				summary.Problems = append(summary.Problems, fmt.Sprintf(
					"left out %d from open transactions, which may have committed (use --include-open)", summary.Undecided))
			}
			if cmd.Flags().Changed("from") && summary.Start > out.from {
				summary.Problems = append(summary.Problems, fmt.Sprintf(
					"the replica has no local messages before offset %d", summary.Start))
			}
			if len(summary.Problems) > 0 {
				return fmt.Errorf("the export is incomplete: %s", strings.Join(summary.Problems, "; "))
			}
			return nil
		},
	}
	cmd.Flags().Uint64Var(&id, "partition-id", 0, "the partition's `ID` in the node's log, which is not its number in the topic")
	cmd.Flags().Uint64Var(&from, "from", 0, "first `offset` to export")
	cmd.Flags().BoolVar(&includeOpen, "include-open", false, "also export transactions whose outcome this replica doesn't have")
	cmd.Flags().StringVar(&quarantined, "quarantined", "",
		"export a quarantined replica instead; `path` is relative to DIR, such as quarantine/NAME")
	cmd.Flags().StringVar(&journalDir, "journal-dir", "",
		"`directory` of the journal, if it has moved since the broker last ran")
	return cmd
}

// exportedLines prints records like consume -o json, but without their topic and partition, which
// only the metadata knows.
type exportedLines struct {
	out     *bufio.Writer
	from    core.Offset
	count   int
	records proto.RecordIterator
	headers []pulsemq.Header
	line    []byte
}

func (l *exportedLines) print(b proto.Batch) error {
	for _ = l.records.Reset(b, math.MaxInt32); l.records.Next(); {
		r := l.records.Record()
		if core.Offset(r.Offset) < l.from {
			continue
		}
		l.headers = l.headers[:0]
		for _, h := range r.Headers {
			l.headers = append(l.headers, pulsemq.Header{Key: string(h.Key), Value: h.Value})
		}
		l.line = strconv.AppendInt(append(l.line[:0], `{"offset":`...), r.Offset, 10)
		l.line = appendContent(l.line, &pulsemq.Record{Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key,
			Value: r.Value, Headers: l.headers})
		l.line = append(l.line, "}\n"...)
		if _, err := l.out.Write(l.line); err != nil {
			return err
		}
		l.count++
	}
	if err := l.records.Err(); err != nil {
		return fmt.Errorf("cannot read the batch at offset %d: %w", b.BaseOffset(), err)
	}
	return nil
}
