package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newGroupLeave(s *session) *cobra.Command {
	var c change
	var topic string
	cmd := &cobra.Command{
		Use:   "leave GROUP --topic TOPIC",
		Short: "Delete a group's offsets in a topic that it no longer reads",
		Long: `Deletes a group's committed offsets in one topic, which then no longer counts toward the
group's lag. A queue group also gives up its unfinished and dead jobs in that topic, so
retention no longer waits for them.

The group can keep consuming its other topics, but no consumer may subscribe to this one.
A consumer that subscribes later may process every retained message again.

If some of the topic's partitions are offline, a dry run counts the others and exits
with 1. With --execute, the group leaves the available partitions. The command waits for
the rest until --timeout, and then exits with 1. Run it again when they are back.`,
		Example:           "  pulsectl group leave billing --topic orders\n  pulsectl group leave billing --topic orders --execute",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if topic == "" {
				return usagef("--topic is required")
			}
			return s.leaveTopic(cmd.Context(), args[0], topic, c.execute)
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "the `TOPIC` to leave")
	c.flags(cmd)
	return cmd
}

func (s *session) leaveTopic(ctx context.Context, group, topic string, execute bool) error {
	held, err := s.groupHeld(ctx, group, topic)
	if err != nil {
		return err
	}
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		if execute {
			return a.DeleteGroupOffsets(ctx, group, topic)
		}
		if held.missing != nil {
			return nil // the topic exists, and its leaders may hang
		}
		_, err := a.DescribeTopic(ctx, topic)
		return err
	})
	missing := ""
	if err == nil && held.missing != nil {
		missing = s.formatError(held.missing)
		if execute { // the group has left every partition, so only the counts are incomplete
			fmt.Fprintf(s.err, "pulsectl: %s\n", missing)
			held.missing = nil
		}
	}
	switch {
	case err != nil:
		return err
	case s.output == outputJSON:
		err = printJSON(s, struct {
			Group      string `json:"group"`
			Topic      string `json:"topic"`
			Partitions int    `json:"partitions"`
			Lag        int64  `json:"lag"`
			Executed   bool   `json:"executed"`
			Missing    string `json:"missing,omitempty"`
			operate.ResetEffect
		}{group, topic, held.Partitions, held.lag, execute, missing, held.ResetEffect})
	case execute:
		_, err = fmt.Fprintf(s.out, "Group %s has left topic %s.\n", printable(group), printable(topic))
	default:
		_, err = fmt.Fprintf(s.out, "Group %s has offsets in %s of topic %s, and a lag of %s.\n%sNothing was changed. Add --execute to leave the topic.\n",
			printable(group), counted(held.Partitions, "partition"), printable(topic), counted(held.lag, "message"), held.rerunText())
	}
	return cmp.Or(err, held.missing)
}
