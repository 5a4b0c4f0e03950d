package main

import (
	"context"
	"fmt"
	"math"
	"slices"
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
		Short: "Look at messages that wait for their times, and cancel them",
		Long:  "produce --at and --delay schedule messages; cron has those that recur.",
		Args:  noArgument,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newScheduledDescribe(s), newScheduledList(s), newScheduledCancel(s))
	return cmd
}

// onTopic makes a command one that does something to the topic which its argument names.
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
		Short:   "Show how many messages wait, and when the next is due",
		Long:    "While cancels are pending, the count may include the messages that they cancel.",
		Example: "  pulsectl scheduled describe mails",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		d, err := a.DescribeScheduled(ctx, topic, 0, nil)
		if err != nil {
			return err
		}
		if !d.TransitFrom.IsZero() {
			fmt.Fprintf(s.err, "pulsectl: more are on their way to the topic, due since %s\n",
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

// waitingJSON is a message that waits in JSON output.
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
		Short:   "List the messages that wait, the next one first",
		Example: "  pulsectl scheduled list mails\n  pulsectl scheduled list mails -n 5000 -o json",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		return s.listWaiting(ctx, a, topic, int(count), func(*pulsemq.Message) bool { return true })
	})
	cmd.Flags().Uint32VarP(&count, "count", "n", 20, "list at most this many")
	return cmd
}

// listWaiting prints up to count of the messages that are wanted.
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
				rows = append(rows, []string{dueText(m.DeliverAt), cellText(m.Key),
					cellText([]byte(m.ID)), cellText(m.Value)})
			}
		}
		if err := printJSON(s, lines...); err != nil {
			return err
		}
	}
	if len(page.Cursor) > 0 {
		defer fmt.Fprintln(s.err, "pulsectl: more messages wait; -n lists more")
	}
	if s.output == outputJSON {
		return nil
	}
	return s.table([]string{"DUE", "KEY", "ID", "VALUE"}, rows)
}

func newScheduledCancel(s *session) *cobra.Command {
	var keys, ids []string
	var dryRun bool
	cmd := s.onTopic(&cobra.Command{
		Use:   "cancel TOPIC",
		Short: "Cancel the messages that wait with a key or an id",
		Long: `Cancels those that are stored by now and not due yet. The broker does not tell whether there
were any. What is scheduled with the same key or id later is delivered.

--dry-run lists them instead. It reads all messages that wait, within --timeout.`,
		Example: "  pulsectl scheduled cancel mails --key cart-7 --id reminder-9",
	}, func(ctx context.Context, a *pulsemq.Admin, topic string) error {
		if slices.Contains(keys, "") || slices.Contains(ids, "") { // before a part is cancelled
			return pulsemq.ErrInvalidRequest.Errorf("an empty --key or --id names no message")
		}
		if dryRun {
			return s.listWaiting(ctx, a, topic, math.MaxInt, func(m *pulsemq.Message) bool {
				return slices.Contains(keys, string(m.Key)) || slices.Contains(ids, m.ID)
			})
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
			return printJSON(s, map[string]any{"topic": topic, "keys": len(keys), "ids": len(ids)})
		}
		_, err := fmt.Fprintf(s.out, "cancelled what waited with %s and %s\n",
			counted(len(keys), "key"), counted(len(ids), "id"))
		return err
	})
	cmd.Flags().StringArrayVarP(&keys, "key", "k", nil, "a key; may be repeated")
	cmd.Flags().StringArrayVar(&ids, "id", nil, "an id; may be repeated")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the messages and cancel nothing")
	cmd.MarkFlagsOneRequired("key", "id")
	return cmd
}

func dueText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// cellText is the beginning of some bytes, safe for a terminal.
func cellText(b []byte) string {
	if len(b) == 0 {
		return "-"
	}
	return core.Quote(string(b))
}
