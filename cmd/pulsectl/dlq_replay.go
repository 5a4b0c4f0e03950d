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
		Short: "Send dead letters back to where they came from",
		Long: `Shows how many letters of a dead-letter topic would go where, and sends them with --execute:
each record as it was, without the headers of its death and with its own time, to the topic
and partition that it died in, or to the topic of --to, where its key says which partition.
It ends at what was the end of the dead-letter topic when it began. The letters stay where
they are: dlq purge deletes them.

How far a replay has come is committed to a group whose name is shown, in each partition:
the same command goes on behind that, after an interrupt, a crash, or when new letters have
come, and sends nothing twice but what was under way when it was killed, at most ` + strconv.Itoa(operate.ReplayRoundMax) + `
records. Another --to or --filter is another replay and begins at the first letter.
pulsectl group delete NAME lets a replay begin anew; so does a broker that has forgotten the
group, offsets.retention after the last replay. Of two replays that run at the same
time each sends everything.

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
				return usagef("--rate %d: at least 1 record a second", f.rate)
			case f.to == f.topic:
				return usagef("--to %s: that is the topic of the letters itself", f.to)
			}
			return s.replay(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.to, "to", "",
		"send all to this topic (default: each to the topic that it died in)")
	flags.StringArrayVar(&f.filters, "filter", nil, "only letters that have NAME=VALUE; repeatable")
	flags.IntVar(&f.rate, "rate", 0, "records a second at most (default: as fast as it goes)")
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
			fmt.Fprintf(s.err, "pulsectl: %s; passed over\n",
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
		err = fmt.Errorf("%w; %s sent, the same command goes on from there", err,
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
	if err := s.table([]string{"TO", "RECORDS"}, rows); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "group %s: %d before; %d left out by filters, %d no dead letters\n",
		done.Group, done.Before, done.Filtered, done.Foreign)
	if !done.Executed {
		fmt.Fprintln(s.out, "nothing was sent: --execute does it")
	}
	return nil
}
