package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newUpgradeCheck(s *session) *cobra.Command {
	var program string
	cmd := &cobra.Command{
		Use:   "check [--with PROGRAM]",
		Short: "Check whether it is safe to restart or upgrade the brokers",
		Long: `Prints yes if it is safe to restart the brokers one at a time. Otherwise it prints no with
the reasons and exits with 3, for example when a node is down, replicas are out of sync,
or a disk is full or corrupt.

--with also checks the new pulsemq binary, by running "PROGRAM version -o json". The new
release must support the data's feature level, every setting in use, and the commands that
connected clients have sent. A rolling upgrade also needs the previous release's feature
level. Below that level, a cluster needs a full restart, and you cannot roll back.`,
		Example: "  pulsectl upgrade check\n  pulsectl upgrade check --with ./pulsemq-new",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				s.outage.mute()
				v, err := checkUpgrade(ctx, a, program)
				if err != nil {
					return err
				}
				response := "yes"
				if !v.OK {
					response, err = "no", errFindings
				}
				if s.output == outputJSON {
					return cmp.Or(printJSON(s, v), err)
				}
				fmt.Fprintln(s.out, response)
				for _, text := range v.Objections {
					fmt.Fprintln(s.out, "  "+printable(text))
				}
				for _, text := range v.Notes {
					fmt.Fprintln(s.out, "  Note: "+printable(text))
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&program, "with", "", "path of the new pulsemq binary")
	return cmd
}

func checkUpgrade(ctx context.Context, a *pulsemq.Admin, program string) (operate.Verdict, error) {
	if program == "" {
		m, err := operate.PrepareMaintenance(ctx, a)
		if err != nil {
			return operate.Verdict{}, err
		}
		return m.CheckRestart(0), nil
	}
	var build report.Build
	out, err := exec.CommandContext(ctx, program, "version", "-o", "json").Output()
	if err = cmp.Or(err, json.Unmarshal(out, &build)); err != nil {
		return operate.Verdict{}, fmt.Errorf("--with %s: not a pulsemq binary of release 0.2 or later: %w",
			program, err)
	}
	return checkBuild(ctx, a, build)
}

// checkBuild reports whether a rolling restart with another build is safe.
func checkBuild(ctx context.Context, a *pulsemq.Admin, to report.Build) (operate.Verdict, error) {
	m, err := operate.PrepareMaintenance(ctx, a)
	if errors.Is(err, pulsemq.ErrUnknownCommand) {
		var v operate.Verdict // release 0.1 reports neither its health nor its level
		objectToMigration(&v, int(core.LevelFirst), to)
		return v, nil
	}
	if err != nil {
		return operate.Verdict{}, err
	}
	settings, err := operate.ListSettings(ctx, a)
	v, level := m.CheckRestart(0), int(m.Cluster.Level)
	for _, b := range m.Brokers {
		if _, known := settings[b.Node]; !known && err == nil {
			v.Object("The settings of node %d could not be checked.", b.Node)
		}
		for _, s := range settings[b.Node] {
			if s.Value != s.Default && !slices.Contains(to.Settings, s.Key) {
				v.Object("Node %d sets %s=%s, but %s has no such setting.", b.Node, s.Key, s.Value,
					to.Version)
			}
		}
	}
	switch {
	case level > to.LevelMax:
		v.Object("The data is at feature level %d, but %s supports only up to level %d.", level, to.Version, to.LevelMax)
	case level < to.LevelFloor:
		objectToMigration(&v, level, to)
	case level < to.LevelMax:
		v.Note("%s adds feature level %d. You can roll back until you finalize it.", to.Version,
			to.LevelMax)
	}
	return v, cmp.Or(err, v.CheckClients(ctx, a, to))
}

// objectToMigration explains an upgrade from a feature level that the new build doesn't serve at.
func objectToMigration(v *operate.Verdict, level int, to report.Build) {
	v.Object("The data is at feature level %d, but a rolling upgrade to %s needs level %d.", level, to.Version, to.LevelFloor)
	v.Note("Upgrade with a full restart: make a backup, stop all nodes, and start them with %s. They migrate the data at startup, and you cannot roll back.",
		to.Version)
}
