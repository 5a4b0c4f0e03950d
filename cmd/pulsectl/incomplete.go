package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// incomplete returns the error of a command that has printed only a part of its result, or nil if nothing is missing.
func incomplete(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return errors.New("the result is incomplete: " + printable(strings.Join(missing, "; ")))
}

// reportSkipped prints a range of messages that a command could not read. If they are corrupt, the
// command fails once it has handled the others.
func (s *session) reportSkipped(err error) {
	fmt.Fprintf(s.err, "pulsectl: %s; skipped\n", s.formatError(err))
	if errors.Is(err, pulsemq.ErrCorruptRecord) {
		s.skippedCorrupt.Store(true)
	}
}

// checkComplete fails a command that has left something out without being asked to. A script would take
// its output for the whole.
func (s *session) checkComplete(cmd *cobra.Command) error {
	switch {
	case s.skippedCorrupt.Load():
		return incomplete([]string{"some messages are corrupt"})
	case s.omitted == "":
	case cmd.Flags().Changed("count"):
		fmt.Fprintln(s.err, "pulsectl:", s.omitted)
	default:
		return incomplete([]string{s.omitted})
	}
	return nil
}
