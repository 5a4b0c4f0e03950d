package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/shard/schedule/cron"
)

func newCron(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cron",
		Short: "Manage cron schedules",
		Args:  noArgument,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newCronSet(s), newCronList(s), newCronDelete(s))
	return cmd
}

// cronJSON is a recurring schedule in JSON output, with its next message.
type cronJSON struct {
	Name     string `json:"name"`
	Cron     string `json:"cron"`
	TimeZone string `json:"time_zone"`
	CatchUp  string `json:"catch_up"`
	waitingJSON
}

func (s *session) printSchedules(list ...pulsemq.Schedule) error {
	var lines []cronJSON
	var rows [][]string
	for _, one := range list {
		zone := cmp.Or(one.TimeZone, "UTC")
		lines = append(lines, cronJSON{one.Name, one.Cron, zone, one.CatchUp.String(),
			newWaitingJSON(&one.Message, one.Next)})
		rows = append(rows, []string{one.Name, cellText([]byte(one.Cron)), zone,
			one.CatchUp.String(), dueText(one.Next), cellText(one.Message.Value)})
	}
	if s.output == outputJSON {
		return printJSON(s, lines...)
	}
	return s.table([]string{"NAME", "CRON", "ZONE", "CATCH UP", "NEXT", "VALUE"}, rows)
}

// printNextRuns shows the first three run times in the schedule's time zone, so that a mistake in
// the expression is easy to see.
func (s *session) printNextRuns(schedule pulsemq.Schedule) error {
	e, err := cron.Parse(schedule.Cron, schedule.TimeZone)
	zone, zoneErr := time.LoadLocation(schedule.TimeZone)
	if err != nil || zoneErr != nil {
		return nil // a newer broker may know expressions and zones that this build does not
	}
	text := "\nNext runs:\n"
	for at, n := schedule.Next.UnixMilli(), 0; n < 3 && at != cron.Never; at, n = e.Next(at), n+1 {
		text += time.UnixMilli(at).In(zone).Format("  Mon 2006-01-02 15:04:05 MST\n")
	}
	_, err = fmt.Fprint(s.out, text)
	return err
}

var catchUps = map[string]pulsemq.CatchUp{"latest": pulsemq.CatchUpLatest,
	"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}

func newCronSet(s *session) *cobra.Command {
	var (
		schedule            pulsemq.Schedule
		catchUp, key, value string
		headers             []string
	)
	m := &schedule.Message
	cmd := &cobra.Command{
		Use:   "set TOPIC NAME EXPRESSION",
		Short: "Create or replace a cron schedule",
		Long: `EXPRESSION has five fields (minute, hour, day, month, weekday), or six with seconds first.
It can also be @hourly, @daily, @weekly, @monthly or @yearly, or an interval such as
"@every 90m". Intervals count from 1970-01-01 00:00 UTC, not from when you set them.

Each run produces one message, regardless of the number of nodes. The command prints
the next three run times.`,
		Example: "  pulsectl cron set jobs report '0 9 * * MON-FRI' --zone Europe/Berlin --value daily",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 3 {
				return usagef("%s takes 3 arguments, but got %d; put the expression in quotes, as in '0 18 * * *'",
					cmd.CommandPath(), len(args))
			}
			return cobra.ExactArgs(3)(cmd, args)
		},
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			var known bool
			if schedule.CatchUp, known = catchUps[catchUp]; !known {
				return usagef("--catch-up %q: must be latest, all or none", catchUp)
			}
			m.Topic, schedule.Name, schedule.Cron, m.Value = args[0], args[1], args[2],
				[]byte(value)
			if reason := cronAmbiguity(schedule.Cron); reason != "" {
				return usagef("%q: %s", schedule.Cron, reason)
			}
			if key != "" {
				m.Key = []byte(key)
			}
			for _, text := range headers {
				name, value, err := splitPair("--header", text)
				if err != nil {
					return err
				}
				m.Headers = append(m.Headers, pulsemq.Header{Key: name, Value: []byte(value)})
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) (err error) {
				if err := s.checkPriority(ctx, a, m); err != nil {
					return err
				}
				if schedule.Next, err = a.SetSchedule(ctx, schedule); err != nil {
					return err
				}
				if err := s.printSchedules(schedule); err != nil || s.output == outputJSON {
					return err
				}
				return s.printNextRuns(schedule)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&schedule.TimeZone, "zone", "",
		"time zone, such as Europe/Berlin (default UTC)")
	flags.StringVar(&catchUp, "catch-up", "latest",
		"which missed runs to deliver after downtime: latest, all or none")
	flags.StringVarP(&key, "key", "k", "", "message key")
	flags.StringVar(&value, "value", "", "message value")
	flags.StringArrayVarP(&headers, "header", "H", nil, "message header as `NAME=VALUE` (repeatable)")
	flags.Uint8Var(&m.Priority, "priority", 0, "priority in queue groups, 0 to 3")
	return cmd
}

func newCronList(s *session) *cobra.Command {
	return s.onTopic(&cobra.Command{
		Use:     "list TOPIC",
		Short:   "List a topic's cron schedules",
		Example: "  pulsectl cron list jobs",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		d, err := a.DescribeScheduled(ctx, topic, 1, nil) // a limit of 0 would omit the messages
		if err != nil {
			return err
		}
		return s.printSchedules(d.Schedules...)
	})
}

func newCronDelete(s *session) *cobra.Command {
	return &cobra.Command{
		Use:               "delete TOPIC NAME",
		Short:             "Delete a cron schedule",
		Example:           "  pulsectl cron delete jobs report",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				existed, err := a.DeleteSchedule(ctx, args[0], args[1])
				switch {
				case err != nil:
					return err
				case !existed:
					return fmt.Errorf("topic %q has no schedule %q (see pulsectl cron list)",
						args[0], args[1])
				case s.output == outputJSON:
					return printJSON(s, map[string]string{"topic": args[0], "deleted": args[1]})
				}
				_, err = fmt.Fprintf(s.out, "deleted schedule %s\n", args[1])
				return err
			})
		},
	}
}
