package main

import (
	"encoding/json"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
)

func newRemote(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remote",
		Short: "Check the bucket for tiered storage, or restore a cluster from it",
		Long: `These commands use the bucket in remote.url directly, without a running broker.
Give them the same configuration as the broker. To see the state of a running
cluster's tiered topics, use "pulsectl remote status".`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return failure{exitUsage, errors.New("remote needs a subcommand: check, list, restore, release or prune")}
		},
	}
	cmd.AddCommand(newRemoteCheck(sources), newRemoteList(sources), newRemoteRestore(sources),
		newRemoteRelease(sources), newRemotePrune(sources))
	return cmd
}

// oneArgument is like cobra.ExactArgs(1), with the given error text.
func oneArgument(usage string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != 1 {
			return errors.New(usage)
		}
		return nil
	}
}

// runOnBucket gives a command the --output flag, and makes it open the bucket and call run.
func runOnBucket(cmd *cobra.Command, sources *config.Sources, run func(b *offlineBucket, output string, args []string) error) *cobra.Command {
	output := cmd.Flags().StringP("output", "o", "text", "output format: text or json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		b, err := openOfflineBucket(cmd, *sources, *output)
		if err != nil {
			return err
		}
		return run(b, *output, args)
	}
	return cmd
}

// printable is a command's result, which can also be encoded as JSON.
type printable interface{ writeText(io.Writer) error }

// printReport prints a result in the format that --output selects.
func printReport(cmd *cobra.Command, output string, report printable) error {
	if output == "json" {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(report)
	}
	return report.writeText(cmd.OutOrStdout())
}
