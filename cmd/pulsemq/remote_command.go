package main

import (
	"errors"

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
