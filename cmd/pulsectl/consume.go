package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// consumeFlags are the flags of consume.
type consumeFlags struct {
	topic     string
	partition uint32
	from      string
	count     int64
	follow    bool
	format    string
	skip      bool
	group     string
	ack       string
	queue     bool

	partitionGiven, countGiven bool
}

func newConsume(s *session) *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Read messages from a topic and print them",
		Long: `Prints a topic's messages. By default, it starts at the oldest message and stops at the
end of the log. With -n, it waits until it has printed that many messages. With --follow,
it runs until interrupted. Control characters are escaped in a terminal, but not in a pipe.
If an open transaction blocks messages before the end, it waits up to --timeout, and then fails.

With -g, it joins a consumer group and shares the partitions with the group's other
consumers. It resumes from the group's committed offsets, so --from applies only to
partitions with no committed offset. It commits printed messages every second and on exit,
unless you pass --ack none. It runs until it is interrupted or reaches -n.

With -g and --queue, it joins a queue group as a worker. Each message goes to one worker
and is acked after it is printed (or before, with --ack none). If the worker crashes, its
unacked messages are redelivered.

A corrupt message stops the command with an error that gives the affected offsets. With
--skip-damaged, it prints a warning and continues.

--from is start, end, an offset, or @TIME (the first message at or after that time).
` + momentHelp + `

--format is a template for each message:
  %t topic   %p partition   %o offset    %e leader epoch
  %k key     %v value       %h headers   %s value size in bytes
  %T timestamp in Unix milliseconds      %D timestamp in RFC 3339
  %% percent sign, \n newline, \t tab, \r carriage return, \0 zero byte, \\ backslash
A null key or value prints nothing. With -o json, each message is a JSON object that
distinguishes null from empty. Data that is not UTF-8 appears in key_base64 and
value_base64.`,
		Example: `  pulsectl consume orders
  pulsectl consume orders -p 0 --from 1000 -n 10 --format '%o %k %v\n'
  pulsectl consume orders --from @-1h -o json
  pulsectl consume orders --from end --follow
  pulsectl consume orders -g billing -n 100
  pulsectl consume orders -g mailer --queue`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.topic = args[0]
			f.partitionGiven, f.countGiven = cmd.Flags().Changed("partition"),
				cmd.Flags().Changed("count")
			switch {
			case f.group == "" && cmd.Flags().Changed("ack"):
				return usagef("--ack requires a group: add -g GROUP")
			case f.group == "" && f.queue:
				return usagef("--queue requires a group: add -g GROUP")
			case f.ack != "auto" && f.ack != "none":
				return usagef("--ack %q: must be auto or none", f.ack)
			case f.group != "" && f.partitionGiven:
				return usagef("-g and -p cannot be used together, because the group assigns the partitions")
			}
			if cmd.Flags().Changed("format") && s.output == outputJSON {
				return usagef("--format and -o json cannot be used together")
			}
			return s.consume(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.Uint32VarP(&f.partition, "partition", "p", 0, "read only this partition (default: all)")
	flags.StringVar(&f.from, "from", "start", "where to start: start, end, OFFSET or @TIME")
	flags.Int64VarP(&f.count, "count", "n", 0, "stop after this many messages")
	flags.BoolVar(&f.follow, "follow", false, "keep waiting for new messages at the end of the log")
	flags.BoolVar(&f.skip, "skip-damaged", false, "skip corrupt messages instead of failing")
	flags.StringVar(&f.format, "format", `%v\n`, "output template for each message")
	flags.StringVarP(&f.group, "group", "g", "", "join this consumer group")
	flags.StringVar(&f.ack, "ack", "auto",
		"with -g: auto (commit after printing) or none (never commit); with --queue: auto (ack after printing) or none (ack before printing)")
	flags.BoolVar(&f.queue, "queue", false, "with -g: join as a worker of a queue group")
	s.completeFlag(cmd, "group", allGroups)
	_ = cmd.RegisterFlagCompletionFunc("from",
		cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// recordPrinter prints records one after the other.
type recordPrinter interface {
	print(*pulsemq.Record) error
	flush() error
}

func (s *session) consume(ctx context.Context, f *consumeFlags) error {
	from, err := operate.ParsePosition("--from", f.from, time.Now())
	if err != nil {
		return err
	}
	if f.countGiven && f.count < 1 {
		return usagef("-n %d: must be at least 1", f.count)
	}
	var printer recordPrinter = newRecordLines(s.out)
	if s.output == outputTable {
		format, err := parseFormat(f.format)
		if err != nil {
			return err
		}
		printer = &formatPrinter{format: format, out: bufio.NewWriterSize(s.out, outputBufferBytes),
			terminal: isTerminal(s.out)}
	}
	if f.group != "" && f.queue {
		return s.explainGroupKind(ctx, f, s.consumeQueue(ctx, f, from.Start(), printer))
	}
	if f.group != "" {
		return s.explainGroupKind(ctx, f, s.consumeGroup(ctx, f, from.Start(), printer))
	}
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	options := []pulsemq.ConsumerOption{pulsemq.ConsumerSkipCorrupt(f.skip)}
	if !f.follow && !f.countGiven {
		options = append(options, pulsemq.ConsumerStopAtEnd())
	}
	consumer, err := client.NewConsumer(options...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := s.assign(ctx, consumer, f, from.Start()); err != nil {
		return err
	}
	err = s.printRecords(ctx, consumer, printer, f)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) && f.follow {
		err = nil // an interrupt is how --follow ends
	}
	return errors.Join(err, printer.flush())
}

// poll waits for records without a limit, except that it waits only until the timeout for an open transaction.
func (s *session) poll(ctx context.Context, consumer *pulsemq.Consumer, topic string) ([]pulsemq.Record, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, s.timeout)
		records, err := consumer.Poll(attempt)
		timedOut := ctx.Err() == nil && attempt.Err() != nil && errors.Is(err, attempt.Err())
		cancel()
		switch {
		case !timedOut:
			return records, err
		case errors.Is(err, pulsemq.ErrOpenTransaction):
			return nil, rewordedError{fmt.Sprintf("%s; find it with: pulsectl transaction list --topic %s",
				strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error()), printable(topic)), err}
		}
	}
}

func (s *session) assign(ctx context.Context, consumer *pulsemq.Consumer, f *consumeFlags,
	from pulsemq.Start) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if f.partitionGiven {
		return consumer.AssignPartition(ctx, f.topic, f.partition, from)
	}
	return consumer.AssignTopic(ctx, f.topic, from)
}

// printRecords prints records until the stop condition in the flags. It fails on an unreadable
// partition, because skipping it silently would look like an empty log.
func (s *session) printRecords(ctx context.Context, consumer *pulsemq.Consumer,
	printer recordPrinter, f *consumeFlags) error {
	left := f.count
	for {
		records, err := s.poll(ctx, consumer, f.topic)
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			return nil
		}
		if lost := (*pulsemq.PartitionError)(nil); errors.As(err, &lost) &&
			errors.Is(err, pulsemq.ErrCorruptRecord) {
			if lost.Stopped {
				return err
			}
			if err := printer.flush(); err != nil { // keep stdout and stderr in order
				return fmt.Errorf("write: %w", err)
			}
			fmt.Fprintf(s.err, "pulsectl: %s; skipped, continuing at offset %d\n", s.formatError(err),
				lost.Next)
			continue
		}
		if err != nil {
			return err
		}
		for i := range records {
			if err := printer.print(&records[i]); err != nil {
				return fmt.Errorf("write: %w", err)
			}
			if left--; f.countGiven && left == 0 {
				return nil
			}
		}
		if err := printer.flush(); err != nil {
			return fmt.Errorf("write: %w", err)
		}
	}
}
