package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newConnections(s *session) *cobra.Command {
	var q report.ConnectionQuery
	cmd := &cobra.Command{
		Use:   "connections",
		Short: "List client connections, busiest first",
		Long: `Lists the client connections of all brokers. One client usually has several connections.

IN/S and OUT/S are bytes per second since the list was last requested, or since the client
connected. BLOCKED is how long the client has left pending data unread. ERRORS counts the
errors returned to the client, except for leader changes and checks whether a topic or group exists.
UNSENT is the size of the responses that wait in the broker's memory for the client to read them.`,
		Example: "  pulsectl connections\n  pulsectl connections --match billing -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.Limit < 1 || q.Limit > report.ConnectionsMax {
				return usagef("-n %d: must be between 1 and %d", q.Limit, report.ConnectionsMax)
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				list, err := operate.ListConnections(ctx, a, q)
				if err != nil {
					return err
				}
				if more := list.Total - len(list.Items); more > 0 {
					s.omitted = fmt.Sprintf("%d more not shown; raise -n or filter with --match", more)
				}
				if s.output == outputJSON {
					return cmp.Or(printJSON(s, list.Items...), incomplete(list.Missing))
				}
				return cmp.Or(s.table(connectionColumns, connectionRows(list.Items)), incomplete(list.Missing))
			})
		},
	}
	cmd.Flags().StringVar(&q.Text, "match", "", "show only connections whose client name, user, address or ID contains this text")
	cmd.Flags().StringVar(&q.Topic, "topic", "", "show only connections that have produced to this topic")
	cmd.Flags().IntVarP(&q.Limit, "count", "n", 100, "maximum number of connections to show")
	s.completeFlag(cmd, "topic", allTopics)
	cmd.AddCommand(newConnectionsClose(s))
	return cmd
}

var connectionColumns = []string{"ID", "CLIENT", "USER", "ADDRESS", "AGE", "IN/S", "OUT/S",
	"BLOCKED", "ERRORS", "UNSENT"}

func connectionRows(list []report.Connection) (rows [][]string) {
	for _, c := range list {
		rows = append(rows, []string{c.ID, cell([]byte(c.Name)), cell([]byte(c.User)), c.Address,
			words.Seconds(c.AgeSeconds), words.Bytes(c.BytesIn), words.Bytes(c.BytesOut),
			words.Seconds(c.BlockedSeconds),
			strings.TrimSpace(fmt.Sprint(c.Failures, " ", c.LastFailure)), words.Bytes(float64(c.BytesWaiting))})
	}
	return rows
}

func newConnectionsClose(s *session) *cobra.Command {
	var c change
	cmd := &cobra.Command{
		Use:   "close ID",
		Short: "Close a client's connection",
		Long: `Shows which client owns the connection. Add --execute to close it and release its leases.
Most clients reconnect immediately, so to keep one out, disable its user.`,
		Args: oneArgument("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				found, err := operate.CloseConnection(ctx, a, args[0], c.execute)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, struct {
						report.Connection
						Executed bool `json:"executed"`
					}{found, c.execute})
				}
				outcome := "nothing was changed; add --execute to close the connection"
				if c.execute {
					outcome = "closed"
				}
				_, err = fmt.Fprintf(s.out, "%s from %s: %s\n", cell([]byte(found.Name)),
					found.Address, outcome)
				return err
			})
		},
	}
	c.flags(cmd)
	return cmd
}
