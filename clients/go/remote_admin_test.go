package pulsemq

import (
	"errors"
	"strings"
	"testing"
)

func TestAnOlderBrokerSaysThatItLacksTieredStorage(t *testing.T) {
	_, err := connect(t, fake(t, 3)).Admin().DescribeRemote(within(t), "")
	if !errors.Is(err, ErrUnknownCommand) || !strings.Contains(err.Error(), "does not support tiered storage") {
		t.Errorf("got %v, want UNKNOWN_COMMAND with advice", err)
	}
}
