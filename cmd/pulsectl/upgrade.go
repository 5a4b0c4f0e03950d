package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const upgradeCommand = "upgrade"

func newUpgrade(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   upgradeCommand,
		Short: "Check, track and finalize an upgrade",
		Long: `A feature level identifies the data formats that brokers may write. After an upgrade,
brokers keep writing the formats of the finalized level, so you can roll back until you
finalize the new one.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newUpgradeCheck(s), newUpgradeNext(s),
		newUpgradeStatus(s), newUpgradeFinalize(s))
	return cmd
}

// upgradeStatus is a cluster's feature levels in JSON output.
type upgradeStatus struct {
	Finalized uint16        `json:"finalized"`
	Ready     uint16        `json:"ready"`  // highest level that all nodes support
	Newest    uint16        `json:"newest"` // highest level that any node supports
	Nodes     []upgradeNode `json:"nodes"`
}

type upgradeNode struct {
	Node     uint32 `json:"node"`
	Up       bool   `json:"up"`
	Version  string `json:"version"`
	LevelMax uint16 `json:"level_max"`
}

func (s *session) upgradeStatus(ctx context.Context, a *pulsemq.Admin) (*upgradeStatus, error) {
	s.outage.mute()
	d, err := a.DescribeCluster(ctx)
	s.reportDenials(d.Nodes)
	u := &upgradeStatus{Finalized: d.Level}
	for _, n := range d.Nodes {
		u.Ready, u.Newest = min(cmp.Or(u.Ready, n.LevelMax), n.LevelMax), max(u.Newest, n.LevelMax)
		u.Nodes = append(u.Nodes, upgradeNode{n.ID, n.Up, n.Version, n.LevelMax})
	}
	return u, err
}

// obstacle explains why the newest level cannot be finalized. A node that is down may be in the
// middle of a rollback to the older release.
func (u *upgradeStatus) obstacle() error {
	// An earlier release can delete archived dead jobs when it finalizes. Only its own pulsectl checks for them.
	if u.Finalized < uint16(core.LevelFloor) && u.Newest > u.Finalized {
		return fmt.Errorf("this pulsectl cannot check what finalizing would delete at level %d: finalize with the pulsectl of the brokers' release, or upgrade with a full restart",
			u.Finalized)
	}
	for _, n := range u.Nodes {
		switch {
		case u.Newest == u.Finalized:
		case n.LevelMax < u.Newest:
			return fmt.Errorf("level %d cannot be finalized: node %d supports only up to level %d; upgrade it first",
				u.Newest, n.Node, n.LevelMax)
		case !n.Up:
			return fmt.Errorf("level %d cannot be finalized: node %d is down; start it first",
				u.Newest, n.Node)
		}
	}
	return nil
}

func newUpgradeStatus(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show the finalized feature level and each node's version",
		Example: "  pulsectl upgrade status\n  pulsectl upgrade status -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				u, err := s.upgradeStatus(ctx, a)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, u)
				}
				fmt.Fprintf(s.out, "finalized: %v\n", core.Level(u.Finalized))
				if err := u.obstacle(); err != nil {
					fmt.Fprintln(s.out, err)
				} else if u.Ready > u.Finalized {
					fmt.Fprintf(s.out, "ready: %v; run pulsectl upgrade finalize to enable this level\n",
						core.Level(u.Ready))
				}
				var rows [][]string
				for _, n := range u.Nodes {
					rows = append(rows, []string{nodeList(n.Node), cmp.Or(n.Version, "down"),
						strconv.Itoa(int(n.LevelMax))})
				}
				return s.table([]string{"NODE", "VERSION", "MAX LEVEL"}, rows)
			})
		},
	}
}

func newUpgradeFinalize(s *session) *cobra.Command {
	var doing change
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Enable the new release's features (cannot be undone)",
		Long: `Finalizes the newest feature level. Every node must be up and must support that level.
Afterward, older releases can no longer open the data. Without --execute, the command only
checks whether this is possible.`,
		Example: "  pulsectl upgrade finalize\n  pulsectl upgrade finalize --execute",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				u, err := s.upgradeStatus(ctx, a)
				if err = cmp.Or(err, u.obstacle()); err != nil {
					return err
				}
				call, text := a.AlterCluster, "finalized: %v\n"
				if u.Newest == u.Finalized {
					text = "already finalized: %v\n"
				} else if doing.dryRun {
					call = a.PlanCluster
					text = "ready: %v\nnothing was changed; add --execute to finalize (you cannot roll back to an older release afterward)\n"
				}
				if _, err := call(ctx, pulsemq.FinalizeLevel(u.Newest)); err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, map[string]any{"before": u.Finalized, "level": u.Newest, "executed": !doing.dryRun})
				}
				_, err = fmt.Fprintf(s.out, text, core.Level(u.Newest))
				return err
			})
		},
	}
	doing.flags(cmd)
	return cmd
}
