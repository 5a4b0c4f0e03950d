package schedule

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

func TestAStoredExpressionCanBeSetAgain(t *testing.T) {
	var stored state.Recurring
	stored.Cron, stored.TimeZone = "*/90 * * * *", "Europe/Berlin"
	for _, c := range []struct {
		name, cron, zone string
		old              *state.Recurring
		accepted         bool
	}{
		{"unchanged", stored.Cron, stored.TimeZone, &stored, true},
		{"new", stored.Cron, stored.TimeZone, nil, false},
		{"other expression", "*/91 * * * *", stored.TimeZone, &stored, false},
		{"other zone", stored.Cron, "Asia/Tokyo", &stored, false},
	} {
		parse := parserFor(&proto.RecurringSchedule{Cron: c.cron, TimeZone: c.zone}, c.old)
		if _, err := parse(c.cron, c.zone); (err == nil) != c.accepted {
			t.Errorf("%s: got error %v, want accepted=%t", c.name, err, c.accepted)
		}
	}
}
