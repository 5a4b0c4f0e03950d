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
	Node uint32   `json:"node"` // 0: none now
	Runs string   `json:"runs"` // its version
	Left []uint32 `json:"left"` // in their order
	operate.Verdict
}

func newUpgradeNext(s *session) *cobra.Command {
	var version string
	var wait bool
	cmd := &cobra.Command{
		Use:   "next --to VERSION",
		Short: "Name the node to upgrade next",
		Long: `Prints the id of a node that does not run VERSION yet, the controller last, and nothing when
all do. While a node is down or a replica is behind it names none and exits with 3, or with
--wait waits. It changes nothing: a node that is stopped hands its leaders over by itself.`,
		Example: "  pulsectl upgrade next --to 0.3.0 --wait",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if version == "" {
				return usagef("--to is missing: the second word that the new pulsemq version prints")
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
	cmd.Flags().StringVar(&version, "to", "", "the new `version`, as pulsemq version prints it")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until a node may be restarted")
	return cmd
}

// awaitUpgradeStep tells what stands in the way, whenever that changes.
func (s *session) awaitUpgradeStep(ctx context.Context, version string,
	wait bool) (step upgradeStep, err error) {
	for told := ""; ; {
		err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
			step, err = nextUpgradeStep(ctx, a, version)
			return err
		})
		if step.OK || err != nil && (!wait || !passing(err)) {
			return step, err
		}
		if text := cmp.Or(strings.Join(step.Objections, " "), "No node answers."); text != told {
			told = text
			fmt.Fprintln(s.err, "Not now.", printable(text))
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
