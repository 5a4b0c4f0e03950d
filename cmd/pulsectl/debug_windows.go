package main

import (
	"errors"

	"github.com/spf13/cobra"
)

func newDebug(*session) *cobra.Command {
	return &cobra.Command{
		Use:   "debug",
		Short: "Inspect a data directory offline (not available on Windows)",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("debug is available only on Linux and macOS, where brokers run")
		},
	}
}
