package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// purged is a topic in JSON output of dlq purge and dlq discard.
type purged struct {
	Topic    string `json:"topic"`
	Records  int64  `json:"records"`
	Executed bool   `json:"executed"`
}

func newDLQPurge(s *session) *cobra.Command {
	var c change
	cmd := &cobra.Command{
		Use:   "purge TOPIC",
		Short: "Delete all messages in a dead-letter topic",
		Long: `Shows how many messages a dead-letter topic contains. Add --execute to delete them
permanently. Messages that arrive during the purge are kept. The command refuses a topic
that is not the dead-letter topic of another topic or of a queue group.`,
		Example: `  pulsectl dlq purge orders.dead
  pulsectl dlq purge orders.dead --execute`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.deadLetterNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				return s.purge(ctx, a, args[0], c.execute)
			})
		},
	}
	c.flags(cmd)
	return cmd
}

func (s *session) purge(ctx context.Context, a *pulsemq.Admin, topic string, execute bool) error {
	records, err := operate.Purge(ctx, a, topic, execute)
	if errors.Is(err, operate.ErrNoDeadLetters) {
		return fmt.Errorf("%w; see pulsectl dlq list, or use pulsectl topic trim to delete messages from any topic",
			err)
	}
	if err != nil {
		return err
	}
	done := purged{topic, records, execute}
	if s.output == outputJSON {
		return printJSON(s, done)
	}
	if records == 0 {
		_, err = fmt.Fprintf(s.out, "topic %s is empty; there is nothing to purge\n", topic)
		return err
	}
	if !execute {
		_, err = fmt.Fprintf(s.out, "topic %s contains %s; nothing was deleted (add --execute to purge it)\n",
			topic, counted(done.Records, "message"))
		return err
	}
	_, err = fmt.Fprintf(s.out, "topic %s: %s deleted\n", topic, counted(done.Records, "message"))
	return err
}
