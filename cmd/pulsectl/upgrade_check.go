package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newUpgradeCheck(s *session) *cobra.Command {
	var program string
	cmd := &cobra.Command{
		Use:   "check [--with PROGRAM]",
		Short: "Say whether the brokers can be restarted now, or upgraded",
		Long: `Says yes, or no with the reasons and exit code 3: a node is down, replicas lack, a disk is
full or damaged. --with names the new pulsemq, which is run as "PROGRAM version -o json":
then it also checks that this reads the data's feature level, knows every setting in use, and
serves the commands that connected clients have sent.`,
		Example: "  pulsectl upgrade check\n  pulsectl upgrade check --with ./pulsemq-new",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				s.outage.mute()
				v, err := checkUpgrade(ctx, a, program)
				if err != nil {
					return err
				}
				answer := "yes"
				if !v.OK {
					answer, err = "no", errFindings
				}
				if s.output == outputJSON {
					return cmp.Or(printJSON(s, v), err)
				}
				fmt.Fprintln(s.out, answer)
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
	cmd.Flags().StringVar(&program, "with", "", "the pulsemq program to change to")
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
		return operate.Verdict{}, fmt.Errorf("--with %s is no pulsemq of release 0.2 or later: %w",
			program, err)
	}
	return operate.CheckUpgrade(ctx, a, build)
}
