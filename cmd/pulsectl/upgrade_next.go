package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// upgradeStep is the JSON output of upgrade next.
type upgradeStep struct {
	Node uint32   `json:"node"` // 0 if no node can be upgraded now
	Runs string   `json:"runs"` // its version
	Left []uint32 `json:"left"` // remaining nodes, in upgrade order
	operate.Verdict
}

func newUpgradeNext(s *session) *cobra.Command {
	var version string
	var wait bool
	cmd := &cobra.Command{
		Use:   "next --to VERSION",
		Short: "Print the ID of the next node to upgrade",
		Long: `Prints the ID of a node that does not run VERSION yet, leaving the controller for last. It
prints nothing when all nodes are upgraded. If a node is down or a replica is behind, it
exits with 3, or waits if you pass --wait.

This command changes nothing. A node transfers leadership automatically when it shuts
down.`,
		Example: "  pulsectl upgrade next --to 0.3.0 --wait",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if version == "" {
				return usagef("--to is required: to find the version number, run pulsemq version with the new binary")
			}
			s.outage.mute()
			step, err := s.awaitUpgradeStep(cmd.Context(), version, wait)
			switch {
			case err != nil:
			case s.output == outputJSON:
				err = printJSON(s, step)
			case step.Node != 0:
				fmt.Fprintf(s.err, "Node %d runs %s, not %s.\n", step.Node, step.Runs, version)
				_, err = fmt.Fprintln(s.out, step.Node)
			case step.OK:
				fmt.Fprintf(s.err, "All nodes run %s.\n", version)
			}
			if err == nil && !step.OK {
				return errFindings
			}
			return err
		},
	}
	cmd.Flags().StringVar(&version, "to", "", "target `version`, as printed by pulsemq version (required)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until it is safe to restart a node")
	return cmd
}

// awaitUpgradeStep waits for the next step, printing the obstacle whenever it changes.
func (s *session) awaitUpgradeStep(ctx context.Context, version string,
	wait bool) (step upgradeStep, err error) {
	for reported := ""; ; {
		err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
			step, err = nextUpgradeStep(ctx, a, version)
			return err
		})
		if step.OK || err != nil && (!wait || !passing(err)) {
			return step, err
		}
		if text := cmp.Or(strings.Join(step.Objections, " "), "No node is reachable."); text != reported {
			reported = text
			fmt.Fprintln(s.err, "Not safe to restart yet.", printable(text))
		}
		if !wait || !pause(ctx, time.Second) {
			return step, ctx.Err()
		}
	}
}

func nextUpgradeStep(ctx context.Context, a *pulsemq.Admin, version string) (upgradeStep, error) {
	m, err := operate.PrepareMaintenance(ctx, a)
	if err != nil {
		return upgradeStep{}, err
	}
	step := upgradeStep{Left: m.Outdated(version)}
	first := cmp.Or(step.Left...)
	if step.Verdict = m.CheckRestart(first); step.OK {
		step.Node, step.Runs = first, m.Cluster.Node(first).Version
	}
	return step, nil
}
