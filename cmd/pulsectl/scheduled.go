package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newScheduled(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scheduled",
		Short: "Inspect and cancel scheduled messages",
		Long:  "Schedule a message with produce --at or --delay. For recurring messages, see pulsectl cron.",
		Args:  noArgument,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newScheduledDescribe(s), newScheduledList(s), newScheduledCancel(s))
	return cmd
}

// onTopic makes a command act on the topic named by its argument.
func (s *session) onTopic(cmd *cobra.Command,
	do func(ctx context.Context, a *pulsemq.Admin, topic string) error) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = oneArgument("TOPIC"), s.topicNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
			return do(ctx, a, args[0])
		})
	}
	return cmd
}

// scheduledJSON is the JSON output of scheduled describe.
type scheduledJSON struct {
	Topic          string    `json:"topic"`
	Waiting        int64     `json:"waiting"`
	Bytes          int64     `json:"bytes"`
	CancelsPending int       `json:"cancels_pending"`
	Schedules      int       `json:"schedules"`
	Next           time.Time `json:"next,omitzero"`
}

func newScheduledDescribe(s *session) *cobra.Command {
	return s.onTopic(&cobra.Command{
		Use:     "describe TOPIC",
		Short:   "Show the number of scheduled messages and when the next is due",
		Long:    "While cancellations are pending, the count may include messages that have been canceled.",
		Example: "  pulsectl scheduled describe emails",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		d, err := a.DescribeScheduled(ctx, topic, 0, nil)
		if err != nil {
			return err
		}
		if !d.TransitFrom.IsZero() {
			fmt.Fprintf(s.err, "pulsectl: other messages are already due and are being delivered to the topic (the earliest was due at %s)\n",
				dueText(d.TransitFrom))
		}
		if s.output == outputJSON {
			return printJSON(s, scheduledJSON{topic, d.Waiting, d.Bytes, d.CancelsPending,
				len(d.Schedules), d.Next.UTC()})
		}
		return s.table([]string{"WAITING", "SIZE", "NEXT", "CANCELS PENDING", "RECURRING"},
			[][]string{{fmt.Sprint(d.Waiting), words.Bytes(float64(d.Bytes)), dueText(d.Next),
				fmt.Sprint(d.CancelsPending), fmt.Sprint(len(d.Schedules))}})
	})
}

// waitingJSON is a pending scheduled message in JSON output.
type waitingJSON struct {
	Due       time.Time `json:"due"`
	ID        string    `json:"id,omitempty"`
	Partition *uint32   `json:"partition,omitempty"`
	Priority  uint8     `json:"priority,omitempty"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	operate.Content
}

func newWaitingJSON(m *pulsemq.Message, due time.Time) waitingJSON {
	record := &pulsemq.Record{Key: m.Key, Value: m.Value, Headers: m.Headers}
	w := waitingJSON{Due: due.UTC(), ID: m.ID, Priority: m.Priority, ExpiresAt: m.ExpiresAt.UTC(),
		Content: operate.NewMessage(record, core.BatchBytesMax).Content}
	if number, set := m.Partition.Number(); set {
		w.Partition = &number
	}
	return w
}

func newScheduledList(s *session) *cobra.Command {
	var count uint32
	cmd := s.onTopic(&cobra.Command{
		Use:     "list TOPIC",
		Short:   "List scheduled messages in order of delivery",
		Example: "  pulsectl scheduled list emails\n  pulsectl scheduled list emails -n 5000 -o json",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		return s.listWaiting(ctx, a, topic, int(count), func(*pulsemq.Message) bool { return true })
	})
	cmd.Flags().Uint32VarP(&count, "count", "n", 20, "maximum number of messages to show")
	return cmd
}

// listWaiting prints up to count matching messages.
func (s *session) listWaiting(ctx context.Context, a *pulsemq.Admin, topic string, count int,
	wanted func(*pulsemq.Message) bool) (err error) {
	var rows [][]string
	var page pulsemq.Scheduled
	for more := true; count > 0 && more; more = len(page.Cursor) > 0 {
		if page, err = a.DescribeScheduled(ctx, topic, count, page.Cursor); err != nil {
			return err
		}
		var lines []waitingJSON
		for _, m := range page.Messages {
			if !wanted(&m) {
				continue
			}
			if count--; s.output == outputJSON {
				lines = append(lines, newWaitingJSON(&m, m.DeliverAt))
			} else {
				rows = append(rows, withTask([]string{dueText(m.DeliverAt), cellText(m.Key),
					cellText([]byte(m.ID)), cellText(m.Value)}, m.Headers))
			}
		}
		if err := printJSON(s, lines...); err != nil {
			return err
		}
	}
	if len(page.Cursor) > 0 {
		s.omitted = "more messages are scheduled; raise -n to see them"
	}
	if s.output == outputJSON {
		return nil
	}
	return s.taskTable([]string{"DUE", "KEY", "ID", "VALUE"}, rows)
}

func newScheduledCancel(s *session) *cobra.Command {
	var keys, ids []string
	var all, count bool
	c := change{atOnce: true}
	cmd := s.onTopic(&cobra.Command{
		Use:   "cancel TOPIC",
		Short: "Cancel scheduled messages by key or ID, or all of them",
		Long: `Cancels the matching messages that are already scheduled and not yet due. Messages that
you schedule later with the same key or ID are not affected.

--count reports how many messages matched just before the cancellation, and --dry-run lists
them without canceling them. Both read all scheduled messages, need the consume permission
and must finish within --timeout. A Celery task's key is its task ID.

--all counts the topic's scheduled messages, and cancels them if you add --execute. It does
not affect cron schedules, and it needs the manage permission and feature level 5.`,
		Example: `  pulsectl scheduled cancel emails --key cart-7 --id reminder-9
  pulsectl scheduled cancel emails --all --execute`,
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		if all == (len(keys)+len(ids) > 0) {
			return usagef("specify either --all, or at least one --key or --id")
		}
		if all {
			return s.cancelAllScheduled(ctx, a, topic, c.execute)
		}
		if slices.Contains(keys, "") || slices.Contains(ids, "") { // check before canceling any
			return pulsemq.ErrInvalidRequest.Errorf("--key and --id must not be empty")
		}
		matches := func(m *pulsemq.Message) bool {
			return slices.Contains(keys, string(m.Key)) || slices.Contains(ids, m.ID)
		}
		if c.dryRun {
			return s.listWaiting(ctx, a, topic, math.MaxInt, matches)
		}
		var matched int64
		if count {
			if err := operate.EachScheduled(ctx, a, topic, func(m *pulsemq.Message) bool {
				if matches(m) {
					matched++
				}
				return true
			}); err != nil {
				return fmt.Errorf("count the matches: %w; nothing was canceled", err)
			}
		}
		var raw [][]byte
		for _, key := range keys {
			raw = append(raw, []byte(key))
		}
		if err := a.CancelByKey(ctx, topic, raw...); err != nil {
			return err
		}
		if err := a.CancelByID(ctx, topic, ids...); err != nil {
			return err
		}
		if s.output == outputJSON {
			result := map[string]any{"topic": topic, "keys": len(keys), "ids": len(ids)}
			if count {
				result["messages"] = matched
			}
			return printJSON(s, result)
		}
		if count {
			_, err := fmt.Fprintf(s.out, "Canceled %s.\n", counted(matched, "scheduled message"))
			return err
		}
		var targets []string
		for _, key := range keys {
			targets = append(targets, "key "+core.Quote(key))
		}
		for _, id := range ids {
			targets = append(targets, "ID "+core.Quote(id))
		}
		_, err := fmt.Fprintf(s.out,
			"Cancel recorded for %s.\nThe broker does not report whether anything matched. To find out, use --count or --dry-run.\n",
			strings.Join(targets, ", "))
		return err
	})
	cmd.Flags().StringArrayVarP(&keys, "key", "k", nil, "cancel messages with this key (repeatable)")
	cmd.Flags().StringArrayVar(&ids, "id", nil, "cancel messages with this ID (repeatable)")
	cmd.Flags().BoolVar(&all, "all", false, "cancel all of the topic's scheduled messages")
	cmd.Flags().BoolVar(&count, "count", false, "report how many messages matched")
	c.flags(cmd)
	cmd.Flags().Lookup("execute").Usage = "apply the change (needed only with --all)"
	cmd.MarkFlagsOneRequired("key", "id", "all")
	return cmd
}

func (s *session) cancelAllScheduled(ctx context.Context, a *pulsemq.Admin, topic string,
	execute bool) error {
	d, err := a.DescribeScheduled(ctx, topic, 0, nil)
	if err == nil && execute {
		err = a.CancelAllScheduled(ctx, topic)
	}
	if err != nil {
		return err
	}
	if s.output == outputJSON {
		return printJSON(s, map[string]any{"topic": topic, "messages": d.Waiting, "executed": execute})
	}
	count := counted(d.Waiting, "scheduled message")
	if d.CancelsPending > 0 {
		count = "up to " + count
	}
	if execute {
		_, err = fmt.Fprintf(s.out, "Canceled %s.\n", count)
	} else {
		_, err = fmt.Fprintf(s.out, "Would cancel %s. Nothing was changed; add --execute to apply.\n", count)
	}
	return err
}

func dueText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// cellText returns a prefix of some bytes that is safe to print on a terminal.
func cellText(b []byte) string {
	if len(b) == 0 {
		return "-"
	}
	return core.Quote(string(b))
}
