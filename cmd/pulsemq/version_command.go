package main

import (
	"encoding/json"
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func newVersion() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch output {
			case "json":
				return json.NewEncoder(cmd.OutOrStdout()).Encode(thisBuild())
			case "text":
				return printVersion(cmd)
			}
			return fmt.Errorf("--output %q: must be text or json", output)
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "text",
		"output format: text, or json (adds the supported feature levels, settings and commands)")
	return cmd
}

func thisBuild() report.Build {
	b := report.Build{Version: core.Version, LevelMax: int(core.LevelNewest), LevelFloor: int(core.LevelFloor),
		Settings: core.KeyNames(), Commands: map[string][2]uint8{}}
	for _, c := range proto.Commands() {
		b.Commands[c.Command.String()] = [2]uint8{c.VersionMin, c.VersionMax}
	}
	return b
}

func printVersion(cmd *cobra.Command) error {
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "pulsemq %s %s %s/%s\n", core.Version,
		runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
