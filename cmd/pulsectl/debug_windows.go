package main

import (
	"errors"

	"github.com/spf13/cobra"
)

func newDebug(*session) *cobra.Command {
	return &cobra.Command{
		Use:   "debug",
		Short: "Read a data folder offline (not on Windows)",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("data folders are read where brokers run: on Linux and macOS")
		},
	}
}
