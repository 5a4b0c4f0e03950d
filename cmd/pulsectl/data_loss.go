package main

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const allowLossUsage = "make the change even if it loses or reorders messages"

// withLossHint adds the remedy to the broker's refusal of a harmful change.
func withLossHint(err error) error {
	if errors.Is(err, pulsemq.ErrUnconfirmedDataLoss) {
		return fmt.Errorf("%w; nothing was changed: to allow that, add --%s", err, allowLossFlag)
	}
	return err
}

// lossPreview returns the line with which a dry run reports a loss, or "".
func lossPreview(loss string) string {
	if loss == "" {
		return ""
	}
	return fmt.Sprintf("%s It needs --%s.\n", printable(operate.Sentence(loss)), allowLossFlag)
}
