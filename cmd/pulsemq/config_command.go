package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

func newConfigCheck(sources *config.Sources) *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Validate the configuration without starting the broker",
		Long: `Reads the configuration as the broker would and prints every error to standard
error, one per line, with its source. Exits with 2 if there are any errors.`,
		Example: "  pulsemq config check --config /etc/pulsemq.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := loadOrReport(cmd.ErrOrStderr(), *sources); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), "the configuration is valid")
			return nil
		},
	}
}

func newConfigPrint(sources *config.Sources) *cobra.Command {
	return &cobra.Command{
		Use:   "print",
		Short: "Print the effective value and source of every setting",
		Long: `Prints the effective value of every setting on this machine, with its source in a
comment. The output is YAML that you can pass to --config.`,
		Example: "  pulsemq config print --set network.port=9191",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			loaded, err := loadOrReport(cmd.ErrOrStderr(), *sources)
			if err != nil {
				return err
			}
			return printConfig(cmd.OutOrStdout(), loaded.List())
		},
	}
}

// loadOrReport is like load, but prints errors as plain lines.
func loadOrReport(stderr io.Writer, sources config.Sources) (*config.Loaded, error) {
	loaded, code, err := load(sources)
	var faults core.ConfigErrors
	switch {
	case errors.As(err, &faults):
		for _, fault := range faults {
			fmt.Fprintln(stderr, fault.Error())
		}
		return nil, failure{code: code}
	case err != nil:
		return nil, failure{code, err}
	}
	return loaded, nil
}

// printConfig writes one aligned line per key.
func printConfig(w io.Writer, values []core.ConfigValue) error {
	lines, width := make([]string, len(values)), 0
	for i, v := range values {
		// A path may need quotes to be read back; numbers and words never get any.
		node := yaml.Node{Kind: yaml.ScalarNode, Value: v.Value}
		if node.ShortTag() == "!!null" {
			node.Style = yaml.SingleQuotedStyle // a directory may be named ~ or null
		}
		text, err := yaml.Marshal(&node)
		if err != nil {
			return failure{exitFailure, fmt.Errorf("print %s: %w", v.Name, err)}
		}
		lines[i] = v.Name + ": " + string(text[:len(text)-1])
		width = max(width, len(lines[i]))
	}
	for i, v := range values {
		if _, err := fmt.Fprintf(w, "%-*s  # %s\n", width, lines[i], v.Source); err != nil {
			return failure{exitFailure, err}
		}
	}
	return nil
}
