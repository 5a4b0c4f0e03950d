package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newEvents(s *session) *cobra.Command {
	var count uint
	var slow bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show recent changes and errors from the brokers' logs",
		Long: `Shows the most recent log events of all brokers, oldest first. Each broker keeps its last
1,000 events in memory and loses them when it restarts.

Each broker also keeps its last 100 reports of slow produce requests, which name the cause.
They take at most a tenth of --count, unless you use --slow.`,
		Example: "  pulsectl events\n  pulsectl events --slow\n  pulsectl events -n 500 -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				events, missing, err := operate.ListEvents(ctx, a)
				if err != nil {
					return err
				}
				events = operate.SelectEvents(events, count, slow)
				slices.Reverse(events)
				if s.output == outputJSON {
					return cmp.Or(printJSON(s, events...), incomplete(missing))
				}
				var rows [][]string
				for _, e := range events {
					text := e.Message
					for _, key := range slices.Sorted(maps.Keys(e.Fields)) {
						text += " " + key + "=" + e.Fields[key]
					}
					rows = append(rows, []string{e.Time.Format(time.RFC3339), fmt.Sprint(e.Node),
						e.Level, text})
				}
				return cmp.Or(s.table([]string{"TIME", "NODE", "LEVEL", "EVENT"}, rows), incomplete(missing))
			})
		},
	}
	cmd.Flags().UintVarP(&count, "count", "n", 50, "maximum number of events to show")
	cmd.Flags().BoolVar(&slow, "slow", false, "show only slow requests and their causes")
	return cmd
}
