package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/doctor"
)

func newDoctor(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check this host and recommend changes",
		Long: `Checks whether this Linux host suits the broker's configuration: io_uring, the file
system, fsync latency, disk bandwidth, CPUs, memory and resource limits.

Run it with the broker's flags, as the broker's user, and in the same container or
service. It writes at most 258 MiB to a temporary file in the data directory, and
to another in storage.journal-dir if that is set. It never touches existing data,
but it briefly slows a broker that is using the disk.

Exit codes: 0 if no check failed, 1 if one did, 2 for invalid usage or configuration.`,
		Example: "  pulsemq doctor --config /etc/pulsemq.yaml",
		Args:    cobra.NoArgs,
	}
	output := cmd.Flags().StringP("output", "o", "text", "output format: text or json")
	strict := cmd.Flags().Bool("strict", false, "exit with 1 for warnings too")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *output != "text" && *output != "json" {
			return fmt.Errorf("--output %q: must be text or json", *output)
		}
		loaded, err := loadOrReport(cmd.ErrOrStderr(), *sources)
		if err != nil {
			return err
		}
		report, err := doctor.Run(&loaded.Config, func(limit int) (int, error) {
			share, err := shareDescriptors(limit, &loaded.Config)
			return share.connections, err
		})
		if err == nil && *output == "json" {
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(report)
		} else if err == nil {
			err = report.WriteText(cmd.OutOrStdout())
		}
		if err != nil || report.Has(doctor.Failed) || *strict && report.Has(doctor.Warning) {
			return failure{exitFailure, err}
		}
		return nil
	}
	return cmd
}
