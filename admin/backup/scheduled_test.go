package backup

import (
	"context"
	"errors"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestBackupWaitsForScheduledMessagesInTransit(t *testing.T) {
	due, later := time.UnixMilli(1000), time.UnixMilli(1001)
	pages := []pulsemq.Scheduled{
		{TransitFrom: due, Next: later},
		{Next: due}, // the next leader has not released it yet
		{TransitFrom: due},
		{TransitFrom: later, Next: later},
	}
	asked := 0
	describe := func() (pulsemq.Scheduled, error) {
		asked++
		return pages[asked-1], nil
	}
	if err := awaitDelivery(t.Context(), due, describe); err != nil || asked != len(pages) {
		t.Errorf("it goes on after %d pages: %v", asked, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if asked = 0; !errors.Is(awaitDelivery(ended, due, describe), context.Canceled) {
		t.Error("it goes on without the messages")
	}
}
