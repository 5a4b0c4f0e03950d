package main

import (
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
		Short: "List who is connected, the busiest first",
		Long: `Lists the connections of all brokers: what each client calls itself, its bytes a second since
somebody last looked or since it connected, for how long it has not read what waits for it, and
the errors that it was sent. A client has several connections.`,
		Example: "  pulsectl connections\n  pulsectl connections --match billing -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.Limit < 1 || q.Limit > report.ConnectionsMax {
				return usagef("-n %d: allowed is 1 to %d", q.Limit, report.ConnectionsMax)
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				list, err := operate.ListConnections(ctx, a, q)
				if err != nil {
					return err
				}
				if more := list.Total - len(list.Items); more > 0 {
					defer fmt.Fprintf(s.err, "pulsectl: %d more; -n and --match choose others\n",
						more)
				}
				if s.output == outputJSON {
					return printJSON(s, list.Items...)
				}
				return s.table(connectionColumns, connectionRows(list.Items))
			})
		},
	}
	cmd.Flags().StringVar(&q.Text, "match", "", "only those with this in name, user, address or id")
	cmd.Flags().StringVar(&q.Topic, "topic", "", "only those that have produced to this topic")
	cmd.Flags().IntVarP(&q.Limit, "count", "n", 100, "how many to show")
	s.completeFlag(cmd, "topic", allTopics)
	cmd.AddCommand(newConnectionsClose(s))
	return cmd
}

var connectionColumns = []string{"ID", "CLIENT", "USER", "ADDRESS", "AGE", "IN/S", "OUT/S",
	"BLOCKED", "ERRORS"}

func connectionRows(list []report.Connection) (rows [][]string) {
	for _, c := range list {
		rows = append(rows, []string{c.ID, cell([]byte(c.Name)), cell([]byte(c.User)), c.Address,
			words.Seconds(c.AgeSeconds), words.Bytes(c.BytesIn), words.Bytes(c.BytesOut),
			words.Seconds(c.BlockedSeconds),
			strings.TrimSpace(fmt.Sprint(c.Failures, " ", c.LastFailure))})
	}
	return rows
}

func newConnectionsClose(s *session) *cobra.Command {
	var c change
	cmd := &cobra.Command{
		Use:   "close ID",
		Short: "Close a client's connection",
		Long: `Shows whose connection it is, and closes it with --execute. Its leases are given back. Most
clients connect again at once: to keep one out, take its login away.`,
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
				outcome := "nothing was changed: --execute closes it"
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
