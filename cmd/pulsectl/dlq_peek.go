package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	// peekMax limits the number of messages that one peek shows.
	peekMax = 10_000
	// peekCellBytes is how much of a key, a value or a reason a table shows.
	peekCellBytes = 60
)

// peekFlags are the flags of dlq peek.
type peekFlags struct {
	topic     string
	partition uint32
	from      string
	count     int
	filters   []string

	partitionGiven bool
}

// peekedDeadLetter is a dead-lettered message's metadata in JSON output of peek.
type peekedDeadLetter struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Offset    int64  `json:"offset"`
	Timestamp int64  `json:"timestamp"`
	Group     string `json:"group"`
	Attempts  uint32 `json:"attempts"`
	Reason    string `json:"reason"`
	Text      string `json:"text"`
	State     string `json:"state"`
}

func newDLQPeek(s *session) *cobra.Command {
	var f peekFlags
	cmd := &cobra.Command{
		Use:   "peek TOPIC",
		Short: "Show dead-lettered messages without consuming them",
		Long: `Shows the oldest messages in a dead-letter topic, with their origin, group, number of
attempts, failure reason and state. Nothing is committed or changed.

The table truncates long keys, values and reasons. With -o json, each message is printed
in full, with the failure details in dead_letter. That field is null for a message that
was not written by a queue group.

--from is start, end, an offset, or @TIME (when the message was dead-lettered).
` + momentHelp + `

` + filterHelp,
		Example: `  pulsectl dlq peek orders.dead
  pulsectl dlq peek orders.dead --filter reason=rejected -n 100 -o json
  pulsectl dlq peek orders.dead --from @-1h`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.deadLetterNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.topic, f.partitionGiven = args[0], cmd.Flags().Changed("partition")
			return s.peek(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.Uint32VarP(&f.partition, "partition", "p", 0, "read only this partition (default: all)")
	flags.StringVar(&f.from, "from", "start",
		"where to start: start, end, OFFSET or @TIME (the time when the message failed)")
	flags.IntVarP(&f.count, "count", "n", 10, "maximum number of messages to show")
	flags.StringArrayVar(&f.filters, "filter", nil, "select only messages that match NAME=VALUE (repeatable)")
	return cmd
}

func (s *session) peek(ctx context.Context, f *peekFlags) error {
	if f.count < 1 || f.count > peekMax {
		return usagef("-n %d: must be between 1 and %d; use pulsectl consume to read more", f.count, peekMax)
	}
	filters, err := parseFilters(f.filters)
	if err != nil {
		return err
	}
	from, err := operate.ParsePosition("--from", f.from, time.Now())
	if err != nil {
		return err
	}
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	consumer, err := client.NewConsumer(pulsemq.ConsumerStopAtEnd(),
		pulsemq.ConsumerSkipCorrupt(true))
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := s.assign(ctx, consumer,
		&consumeFlags{topic: f.topic, partition: f.partition, partitionGiven: f.partitionGiven},
		from.Start()); err != nil {
		return err
	}
	states, err := s.deadLetterStates(ctx, client.Admin(), f)
	if err != nil {
		return err
	}
	show := newPeekPrinter(s)
	defer func() {
		if !show.sawDeadLetter {
			s.hintAtDeadLetterTopic(ctx, client.Admin(), f.topic)
		}
	}()
	for left := f.count; left > 0; {
		records, err := s.poll(ctx, consumer, f.topic)
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			break
		}
		if lost := (*pulsemq.PartitionError)(nil); errors.As(err, &lost) && !lost.Stopped {
			s.reportSkipped(err)
			continue
		}
		if err != nil {
			return errors.Join(err, show.finish())
		}
		for i := range records {
			l := states[records[i].Partition].CountDeadLetter(&records[i])
			show.sawDeadLetter = show.sawDeadLetter || l.Foreign == nil
			if left == 0 || !operate.AllHold(filters, &l) {
				continue
			}
			left--
			if err := show.print(&l); err != nil {
				return fmt.Errorf("write: %w", err)
			}
		}
	}
	return show.finish()
}

// deadLetterStates returns the states of the partitions to peek at, by partition.
func (s *session) deadLetterStates(ctx context.Context, a *pulsemq.Admin, f *peekFlags) (map[uint32]*operate.DeadLetterStates, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	partition := int64(operate.AllPartitions)
	if f.partitionGiven {
		partition = int64(f.partition)
	}
	list, err := operate.ReadDeadLetterStates(ctx, a, f.topic, partition)
	states := map[uint32]*operate.DeadLetterStates{}
	for i, one := range list {
		states[f.partition+uint32(i)] = one
	}
	return states, err
}

// hintAtDeadLetterTopic helps a user who has named a topic that is not a dead-letter topic.
func (s *session) hintAtDeadLetterTopic(ctx context.Context, a *pulsemq.Admin, topic string) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	all, err := operate.DeadLetterTopics(ctx, a)
	if err != nil {
		return
	}
	advice := "pulsectl dlq list shows the dead-letter topics"
	var commands []string
	for _, d := range all {
		if d.Topic == topic {
			return
		}
		if slices.Contains(d.Sources, topic) {
			commands = append(commands, "pulsectl dlq peek "+d.Topic)
		}
	}
	if len(commands) > 0 {
		advice = "to see its failed jobs, run: " + strings.Join(commands, ", or ")
	}
	fmt.Fprintf(s.err, "pulsectl: %s is not a dead-letter topic; %s\n", topic, advice)
}

// peekPrinter prints dead-lettered messages, either line by line or as a table at the end.
type peekPrinter struct {
	session *session
	lines   *recordLines
	rows    [][]string

	sawDeadLetter bool
}

func newPeekPrinter(s *session) *peekPrinter {
	return &peekPrinter{session: s, lines: newRecordLines(s.out)}
}

func (p *peekPrinter) print(l *operate.DeadLetter) error {
	if p.session.output == outputJSON {
		if l.Foreign != nil {
			return p.lines.printWith(l.Record, "dead_letter", nil)
		}
		o := &l.Provenance
		return p.lines.printWith(l.Record, "dead_letter",
			&peekedDeadLetter{o.Topic, o.Partition, o.Offset, o.Timestamp, o.Group, o.Attempts,
				o.Reason, o.Text, l.State.String()})
	}
	origin, group, attempts, reason := "-", "-", "-", "not dead-lettered: "
	if l.Foreign != nil {
		reason += l.Foreign.Error()
	} else {
		o := &l.Provenance
		origin = fmt.Sprintf("%s/%d@%d", cell([]byte(o.Topic)), o.Partition, o.Offset)
		group, attempts, reason = cell([]byte(o.Group)), strconv.FormatUint(uint64(o.Attempts), 10),
			o.Reason
		if o.Text != "" {
			reason += ": " + o.Text
		}
	}
	p.rows = append(p.rows, withTask([]string{fmt.Sprintf("%d@%d", l.Partition, l.Offset),
		l.Timestamp.UTC().Format(time.RFC3339),
		origin, group, attempts, cell([]byte(reason)), cell(l.Key), cell(l.Value), l.State.String()}, l.Headers))
	return nil
}

func (p *peekPrinter) finish() error {
	if p.session.output == outputJSON {
		return p.lines.flush()
	}
	return p.session.taskTable([]string{"MESSAGE", "FAILED AT", "ORIGIN", "GROUP", "ATTEMPTS", "REASON", "KEY",
		"VALUE", "STATE"}, p.rows)
}

// cell formats a prefix of some bytes as one terminal line: - for null, quoted if not plain text.
func cell(b []byte) string {
	if b == nil {
		return "-"
	}
	more := ""
	if len(b) > peekCellBytes {
		b, more = b[:peekCellBytes], "..."
	}
	text := string(b)
	if quoted := strconv.Quote(text); quoted != `"`+text+`"` || text == "" || text == "-" {
		text = quoted
	}
	return text + more
}
