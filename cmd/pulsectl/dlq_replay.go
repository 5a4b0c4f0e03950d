package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
)

// replayFlags are the flags of dlq replay.
type replayFlags struct {
	topic   string
	to      string
	filters []string
	rate    int
	change
}

func newDLQReplay(s *session) *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay TOPIC",
		Short: "Send dead-lettered messages back to their original topic",
		Long: `Shows how many messages would be replayed to each topic. Add --execute to replay them.
Each message returns to its original topic and partition, with its original timestamp and
without the dead-letter headers. With --to, it goes to that topic instead, partitioned by
key. Every group that reads the target topic receives it, not only the group in which it
failed.

A replay covers the messages that were there when it started. It does not remove them from
the dead-letter topic: use dlq purge for that.

Progress is saved in a consumer group. Run the same command again to resume after an
interruption or to replay newer messages. If the command was killed, the number of
messages that are sent twice is at most ` + strconv.Itoa(operate.ReplayRoundMax) + `.

A different --to or --filter makes a separate replay, which starts from the first message.
A replay also starts over if you delete its group, or if the group expires
(offsets.retention after the last run). Two replays that run at the same time each send
every message.

` + filterHelp,
		Example: `  pulsectl dlq replay orders.dead
  pulsectl dlq replay orders.dead --execute --rate 100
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
		PassedOver: func(err error) {
			fmt.Fprintf(s.err, "pulsectl: %s; skipped\n",
				s.tell(err))
		}})
	if err != nil {
		return err
	}
	defer r.Close()
	stop := s.progress(func() string {
		passed, letters := r.Progress()
		return fmt.Sprintf("%d of %s", passed, counted(letters, "letter"))
	})
	done, err := r.Run(ctx)
	stop()
	if err = cmp.Or(err, s.printReplayed(done)); err != nil && f.execute {
		err = fmt.Errorf("%w; %s replayed so far, run the same command to resume", err,
			counted(done.Records, "record"))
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
	if err := s.table([]string{"TO", "MESSAGES"}, rows); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "group %s: %d before; %d left out by filters, %d no dead letters\n",
		done.Group, done.Before, done.Filtered, done.Foreign)
	if !done.Executed {
		fmt.Fprintln(s.out, "nothing was sent: --execute does it")
	}
	return nil
}
