package admin

import (
	"log/slog"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
)

func TestSlowRequestsDoNotPushOutOtherEvents(t *testing.T) {
	var events Events
	log := slog.New(events.Handler())
	log.Info("first")
	for range 2 * eventsMax {
		log.Info(report.SlowRequestMessage)
	}
	if list := events.list(); len(list) != 1+slowRequestsMax || list[0].Message != "first" {
		t.Errorf("got %d events starting with %q, want the first one and %d slow requests", len(list),
			list[0].Message, slowRequestsMax)
	}
}
