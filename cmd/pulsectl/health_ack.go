package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newHealthAck(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "ack ALERT [GROUP|NODE]",
		Short: "Clear an alert about lost data",
		Long: `An alert about lost data keeps firing until you acknowledge it, even after a restart. It
fires again if more data is lost. These alerts are JobsDeleted, TransactionLoss,
ScheduledDamage and RemoteCorruption.

Without a group or a node ID, this command clears the alert for all of them. A node that is
down keeps its alerts.`,
		Example: "  pulsectl health ack JobsDeleted mailer\n  pulsectl health ack TransactionLoss",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return usagef("expected an alert's name, optionally followed by a group or a node ID")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				return s.acknowledgeAlert(ctx, a, args[0], append(args, "")[1])
			})
		},
	}
}

func (s *session) acknowledgeAlert(ctx context.Context, a *pulsemq.Admin, name, subject string) error {
	cleared, err := operate.AcknowledgeAlert(ctx, a, name, subject)
	switch {
	case err != nil:
	case s.output == outputJSON:
		err = printJSON(s, cleared...)
	case len(cleared) == 0:
		_, err = fmt.Fprintln(s.out, "nothing was cleared, because no such alert is firing")
	default:
		for _, f := range cleared {
			_, err = fmt.Fprintf(s.out, "cleared: %s: %s\n", printable(f.Summary), printable(f.Detail))
		}
	}
	return err
}
