package main

import (
	"io"
	"testing"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestSkippingCorruptMessagesFailsTheCommand(t *testing.T) {
	s := &session{err: newConsole(io.Discard)}
	s.reportSkipped(&pulsemq.PartitionError{Topic: "t", Err: pulsemq.ErrOffsetOutOfRange})
	if err := s.checkComplete(new(cobra.Command)); err != nil {
		t.Errorf("messages that retention has deleted failed the command: %v", err)
	}
	s.reportSkipped(&pulsemq.PartitionError{Topic: "t", Err: pulsemq.ErrCorruptRecord})
	if err := s.checkComplete(new(cobra.Command)); err == nil {
		t.Error("the command succeeded, although it skipped corrupt messages")
	}
}
