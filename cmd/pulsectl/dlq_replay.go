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
	again     bool
	force     bool
	change
}

func newDLQReplay(s *session) *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay TOPIC",
		Short: "Send dead-lettered messages back to their original topic",
		Long: `Shows how many waiting messages would be replayed, and which groups would receive them.
Add --execute to replay them.

Each message returns to its original topic and partition with its timestamp, ID and
priority. Only the queue group in which it failed runs it again. Consumer groups read the
whole topic, so they receive it too. A message stays waiting if its topic or queue group
is gone, or if neither of them uses this dead-letter topic. The replay sends the other
messages, and then exits with an error.

A message also stays waiting if it would replace a newer value or an unfinished job in a
compacted topic, or if retention.bytes could delete unfinished jobs. In a full queue, the
replay waits for the workers, until they have been idle for --timeout or one job has held
it up for 10 minutes. Without the see permission on a message's group, the replay assumes
that every message in the topic is an unfinished job. --force skips these checks.

--to sends the messages to another topic, partitioned by key. With --to or --all-groups,
every queue group receives them and their IDs are removed.

A replay covers the messages that were there when it started. It marks each one as replayed
in the transaction that sends it, so no other replay sends it again unless you add --again.
After an interruption, run the same command to resume.

` + filterHelp,
		Example: `  pulsectl dlq replay orders.dead
  pulsectl dlq replay orders.dead --execute --rate 100
  pulsectl dlq replay orders.dead --filter message=0@17 --execute
  pulsectl dlq replay orders.dead --filter message=0@17 --again --execute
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
	flags.BoolVar(&f.again, "again", false, "also send messages that are already replayed or discarded")
	flags.BoolVar(&f.force, "force", false, "replay even if that can delete unfinished jobs or replace newer values")
	f.change.flags(cmd)
	s.completeFlag(cmd, "to", allTopics)
	return cmd
}

func (s *session) replay(ctx context.Context, f *replayFlags) error {
	done, err := s.runReplay(ctx, f.filters, operate.ReplayOptions{Topic: f.topic, To: f.to, Rate: f.rate,
		Execute: f.execute, AllGroups: f.allGroups, Again: f.again, Force: f.force})
	if done == nil {
		return err
	}
	switch err = cmp.Or(err, s.printReplayed(done)); {
	case err == nil || !f.execute:
		return err
	case f.again:
		return fmt.Errorf("%w; %s replayed so far", err, counted(done.Records, "message"))
	}
	return fmt.Errorf("%w; %s replayed so far, run the same command to resume", err, counted(done.Records, "message"))
}

// runReplay replays or discards messages, and shows the progress. The result is nil if it could not start.
func (s *session) runReplay(ctx context.Context, filters []string, o operate.ReplayOptions) (_ *operate.Replayed, err error) {
	if o.Filters, err = parseFilters(filters); err != nil {
		return nil, err
	}
	client, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	o.Timeout = s.timeout
	o.PassedOver = s.reportSkipped
	r, err := operate.NewReplay(ctx, client, o)
	if err != nil {
		return nil, err
	}
	stop := s.progress(func() string {
		passed, deadLetters := r.Progress()
		return fmt.Sprintf("%d of %s", passed, counted(deadLetters, "message"))
	})
	done, err := r.Run(ctx)
	if stop(); err == nil && done.Records == 0 {
		s.hintAtDeadLetterTopic(ctx, client.Admin(), o.Topic)
	}
	return done, err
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
		fmt.Fprintf(&b, "Cannot replay %s from %s, which does not use %s as its dead-letter topic. To send them anyway, use --filter topic=%[2]s --to %[2]s.\n",
			counted(t.Records, "message"), t.Topic, done.Topic)
	}
	if done.Repeats > 0 {
		fmt.Fprintf(&b, "Warning: another replay has already sent %d of them, so those jobs will run again.\n",
			done.Repeats)
	}
	if done.Blocked > 0 {
		fmt.Fprintf(&b, "Skipped %s whose topic or queue group cannot take them. They stay waiting.\n",
			counted(done.Blocked, "message"))
	}
	if done.Problem != "" {
		fmt.Fprintf(&b, "Warning: %s\n", printable(done.Problem))
	}
	if done.Unchecked != "" {
		fmt.Fprintf(&b, "This preview is incomplete: %s. The replay may skip more messages.\n", printable(done.Unchecked))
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
		fmt.Fprintf(&b, "Skipped %s already replayed. To send them again, add --again.\n", counted(done.Before, "message"))
	}
	if done.Discarded > 0 {
		fmt.Fprintf(&b, "Skipped %s.\n", counted(done.Discarded, "discarded message"))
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
		list("In %s, these queue groups would each run every message that their filter allows: %s.\n", t.QueueGroups)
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
