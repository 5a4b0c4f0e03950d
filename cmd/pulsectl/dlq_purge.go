package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// purged is what dlq purge says of a topic in JSON output.
type purged struct {
	Topic    string `json:"topic"`
	Records  int64  `json:"records"`
	Executed bool   `json:"executed"`
}

func newDLQPurge(s *session) *cobra.Command {
	var c change
	cmd := &cobra.Command{
		Use:   "purge TOPIC",
		Short: "Delete the dead letters of a topic",
		Long: `Shows how many letters a dead-letter topic holds, and deletes them with --execute: there is
no way back. Letters that arrive meanwhile stay. A topic that no other names as its
dead-letter topic is refused.`,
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
		return fmt.Errorf("%w; pulsectl dlq list shows which are, and pulsectl topic trim deletes records of any topic",
			err)
	}
	if err != nil {
		return err
	}
	done := purged{topic, records, execute}
	if s.output == outputJSON {
		return printJSON(s, done)
	}
	if !execute {
		_, err = fmt.Fprintf(s.out, "topic %s holds %s; nothing was deleted: --execute does it\n",
			topic, counted(done.Records, "letter"))
		return err
	}
	_, err = fmt.Fprintf(s.out, "topic %s: %s deleted\n", topic, counted(done.Records, "letter"))
	return err
}
