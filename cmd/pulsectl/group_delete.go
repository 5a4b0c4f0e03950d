package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newGroupDelete(s *session) *cobra.Command {
	c := change{atOnce: true}
	cmd := &cobra.Command{
		Use:   "delete GROUP",
		Short: "Delete a group and its committed offsets",
		Long: `Deletes a group and its committed offsets. The group must have no active consumers. A
consumer that joins it later starts from scratch, so it may process every retained message
again. To delete only the offsets in one topic, use pulsectl group leave.

` + changeHelp,
		Example:           "  pulsectl group delete billing --dry-run\n  pulsectl group delete billing",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.dryRun || s.asks(&c) {
				held, err := s.groupHeld(cmd.Context(), args[0], "")
				if err != nil {
					return err
				}
				if c.dryRun {
					return s.printGroupHeld(held)
				}
				question := fmt.Sprintf("%sDelete group %s and its committed offsets for %s",
					held.deletionText(), held.Group, counted(held.Partitions, "partition"))
				if held.Members > 0 {
					// The broker rejects the request with the reason.
				} else if err := s.confirm(cmd.Context(), question); err != nil {
					return err
				}
			}
			return s.deleteGroup(cmd.Context(), args[0])
		},
	}
	c.flags(cmd)
	return cmd
}

func (s *session) deleteGroup(ctx context.Context, name string) error {
	return s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		if err := a.DeleteGroup(ctx, name); err != nil {
			return err
		}
		if s.output == outputJSON {
			return printJSON(s, struct {
				Group   string `json:"group"`
				Deleted bool   `json:"deleted"`
			}{name, true})
		}
		fmt.Fprintf(s.out, "deleted group %s\n", name)
		return nil
	})
}

// heldGroup is a group in JSON output of a dry run of delete.
type heldGroup struct {
	Group      string `json:"group"`
	Members    int    `json:"members"`    // must be 0 to delete the group
	Partitions int    `json:"partitions"` // with committed offsets
	Deleted    bool   `json:"deleted"`
	Unfinished int64  `json:"unfinished_jobs,omitempty"` // of a queue group; an upper bound
	operate.ResetEffect

	lag     int64
	missing error // the partitions that the counts leave out
}

// deletionText describes what deleting the group would do to its jobs.
func (g *heldGroup) deletionText() string {
	if g.Unfinished == 0 {
		return g.rerunText()
	}
	return fmt.Sprintf("The group has up to %s. A new group can run unfinished jobs, unless retention deletes them first.\n%s",
		counted(g.Unfinished, "unfinished job"), g.rerunText())
}

func (g *heldGroup) rerunText() (text string) {
	if g.Forgotten > 0 {
		text = resetText(operate.ResetEffect{Forgotten: g.Forgotten})
	}
	if g.Rerun == 0 {
		return text
	}
	return text + fmt.Sprintf("If workers reuse this group name, up to %s will run again.\n",
		counted(g.Rerun, "finished job"))
}

// groupHeld describes a group's state in one topic, or in all if topic is empty. A group can leave some
// of a topic's partitions, so those that are offline are left out. A deletion needs all partitions.
func (s *session) groupHeld(ctx context.Context, name, topic string) (held heldGroup, err error) {
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		if topic != "" {
			a = a.Partial()
		}
		d, err := a.DescribeGroup(ctx, name)
		if err != nil {
			return err
		}
		offsets, err := a.GroupOffsetsIn(ctx, name, topic)
		if err != nil {
			return err
		}
		held = heldGroup{Group: name, Members: len(d.Members)}
		if held.lag, held.missing = operate.TotalLag(offsets); held.missing != nil && topic == "" {
			return held.missing
		}
		for _, o := range offsets {
			if o.Committed >= 0 {
				held.Partitions++
			}
		}
		if d.Kind == pulsemq.GroupQueue {
			held.Unfinished = held.lag
			held.ResetEffect, err = operate.DeleteEffect(ctx, a, name, topic)
		}
		held.missing = cmp.Or(a.Missing(), held.missing)
		return err
	})
	return held, err
}

func (s *session) printGroupHeld(held heldGroup) error {
	if s.output == outputJSON {
		return printJSON(s, held)
	}
	_, err := fmt.Fprintf(s.out, "group %s has %s and committed offsets for %s; nothing was deleted\n%s",
		held.Group, counted(held.Members, "consumer"), counted(held.Partitions, "partition"),
		held.deletionText())
	return err
}
