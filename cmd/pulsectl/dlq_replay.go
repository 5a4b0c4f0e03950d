package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
)

// replayFlags are the flags of dlq replay.
type replayFlags struct {
	topic     string
	to        string
	filters   []string
	rate      int
	allGroups bool
	change
}

func newDLQReplay(s *session) *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay TOPIC",
		Short: "Send dead-lettered messages back to their original topic",
		Long: `Shows how many messages would be replayed, and which groups would receive them. Add
--execute to replay them.

Each message returns to its original topic and partition with its timestamp, ID and
priority. Only the queue group in which it failed runs it again. Consumer groups read the
whole topic, so they receive it too. The replay stops with an error at a message whose
original topic does not exist or does not use this dead-letter topic.

--to sends the messages to another topic, partitioned by key. With --to or --all-groups,
every queue group receives them and their IDs are removed. Below feature level 5, this
always happens.

A replay covers the messages that were there when it started. It does not remove them from
the dead-letter topic: use dlq purge for that.

Progress is saved in a consumer group. Run the same command again to resume after an
interruption or to replay newer messages. If the command was killed, up to ` + strconv.Itoa(operate.ReplayRoundMax) + `
messages may be sent twice.

If you change --to or --filter, the replay starts over. It then skips only the messages
that you replayed individually with --filter message. It also starts over if its group is
deleted or has been idle for offsets.retention. Two simultaneous replays each send every
message.

` + filterHelp,
		Example: `  pulsectl dlq replay orders.dead
  pulsectl dlq replay orders.dead --execute --rate 100
  pulsectl dlq replay orders.dead --filter message=0@17 --execute
  pulsectl dlq replay orders.dead --filter id=invoice-17 --execute
  pulsectl dlq replay orders.dead --filter reason=rejected --to orders.review --execute`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.deadLetterNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.topic = args[0]
			switch {
			case f.rate < 1 && cmd.Flags().Changed("rate"):
				return usagef("--rate %d: must be at least 1 message per second", f.rate)
			case f.to == f.topic:
				return usagef("--to %s: cannot replay a dead-letter topic into itself", f.to)
			}
			return s.replay(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.to, "to", "",
		"replay to this topic (default: each message's original topic)")
	flags.StringArrayVar(&f.filters, "filter", nil, "select only messages that match NAME=VALUE (repeatable)")
	flags.IntVar(&f.rate, "rate", 0, "maximum messages per second (default: unlimited)")
	flags.BoolVar(&f.allGroups, "all-groups", false,
		"deliver to every queue group, including those that already acked the message")
	f.change.flags(cmd)
	s.completeFlag(cmd, "to", allTopics)
	return cmd
}

func (s *session) replay(ctx context.Context, f *replayFlags) (err error) {
	filters, err := parseFilters(f.filters)
	if err != nil {
		return err
	}
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	r, err := operate.NewReplay(ctx, client, operate.ReplayOptions{Topic: f.topic, To: f.to,
		Filters: filters, Rate: f.rate, Execute: f.execute, Timeout: s.timeout,
		AllGroups: f.allGroups,
		PassedOver: func(err error) {
			fmt.Fprintf(s.err, "pulsectl: %s; skipped\n",
				s.formatError(err))
		}})
	if err != nil {
		return err
	}
	defer r.Close()
	stop := s.progress(func() string {
		passed, deadLetters := r.Progress()
		return fmt.Sprintf("%d of %s", passed, counted(deadLetters, "message"))
	})
	done, err := r.Run(ctx)
	stop()
	if err == nil && done.Records == 0 {
		defer s.hintAtDeadLetterTopic(ctx, client.Admin(), f.topic)
	}
	if err = cmp.Or(err, s.printReplayed(done)); err != nil && f.execute {
		err = fmt.Errorf("%w; %s replayed so far, run the same command to resume", err,
			counted(done.Records, "message"))
	}
	return err
}

func (s *session) printReplayed(done *operate.Replayed) error {
	if s.output == outputJSON {
		return printJSON(s, *done)
	}
	var rows [][]string
	for _, t := range done.Targets {
		name := cell([]byte(t.Topic))
		if t.Missing {
			name += " (does not exist)"
		}
		rows = append(rows, []string{name, strconv.FormatInt(t.Records, 10)})
	}
	if len(rows) > 0 {
		if err := s.table([]string{"TO", "MESSAGES"}, rows); err != nil {
			return err
		}
	}
	_, err := fmt.Fprint(s.out, replaySummary(done))
	return err
}

// replaySummary describes the messages that were replayed, and any that were skipped.
func replaySummary(done *operate.Replayed) string {
	var b strings.Builder
	switch {
	case done.Records == 0:
		b.WriteString("No messages were replayed.\n")
	case done.Executed:
		fmt.Fprintf(&b, "Replayed %s.\n", counted(done.Records, "message"))
	default:
		fmt.Fprintf(&b, "Would replay %s. Nothing was sent; add --execute to replay.\n",
			counted(done.Records, "message"))
	}
	for _, t := range done.Targets {
		b.WriteString(replayReceivers(&t))
	}
	if done.Incomplete != "" {
		fmt.Fprintf(&b, "The list of groups above may be incomplete: %s\n", printable(done.Incomplete))
	}
	for _, t := range done.Rejected {
		fmt.Fprintf(&b, "Cannot replay %s from %s, which does not use %s as its dead-letter topic. With --execute, the replay stops when it reaches these messages. To send them anyway, use --filter topic=%[2]s --to %[2]s.\n",
			counted(t.Records, "message"), t.Topic, done.Topic)
	}
	if done.Repeats > 0 {
		fmt.Fprintf(&b, "Warning: another replay has already sent %d of them, so those jobs will run again.\n",
			done.Repeats)
	}
	if done.Singles > 0 {
		fmt.Fprintf(&b, "Skipped %s already replayed individually.\n", counted(done.Singles, "message"))
	}
	if done.Filtered > 0 {
		fmt.Fprintf(&b, "Skipped %s that did not match the filters.\n",
			counted(done.Filtered, "message"))
	}
	if done.Foreign > 0 {
		fmt.Fprintf(&b, "Skipped %s without valid dead-letter headers.\n",
			counted(done.Foreign, "message"))
	}
	if done.Before > 0 {
		fmt.Fprintf(&b,
			"Skipped %s covered by an earlier run. To start over, run: pulsectl group delete %s\n",
			counted(done.Before, "message"), done.Group)
	}
	return b.String()
}

// replayReceivers reports which groups would receive the messages of a dry run.
func replayReceivers(t *operate.ReplayTarget) string {
	var b strings.Builder
	list := func(format string, groups []string) {
		if len(groups) > 0 {
			fmt.Fprintf(&b, format, t.Topic, printable(strings.Join(groups, ", ")))
		}
	}
	if t.AllGroups {
		list("In %s, these queue groups would each run every message: %s.\n", t.QueueGroups)
	} else {
		list("Each message replayed to %s would run only in the queue group in which it failed: %s.\n",
			t.QueueGroups)
	}
	list("Warning: these queue groups no longer consume %s: %s. To reach other groups, add --all-groups.\n",
		t.AbsentGroups)
	list("These consumer groups read all of %s, so they would also receive the messages: %s.\n",
		t.ConsumerGroups)
	return b.String()
}
