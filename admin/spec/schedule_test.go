package spec

import (
	"fmt"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestTheLimitsOfATopicsSchedulesAreCheckedInAdvance(t *testing.T) {
	for _, c := range []struct {
		stored, wanted, valueBytes int
		prune, fits                bool
	}{
		{wanted: 1000, fits: true},
		{wanted: 1001},
		{stored: 1000, wanted: 1},
		{stored: 1000, wanted: 1, prune: true, fits: true},
		{wanted: 8, valueBytes: 60 << 10, fits: true},
		{wanted: 9, valueBytes: 60 << 10},
	} {
		actual := topicState{partitions: 1, schedules: map[string]pulsemq.Schedule{}}
		for i := range c.stored {
			actual.schedules[fmt.Sprint("old", i)] = pulsemq.Schedule{Cron: "@daily"}
		}
		wanted := Topic{Schedules: map[string]Schedule{}}
		for i := range c.wanted {
			wanted.Schedules[fmt.Sprint("new", i)] = Schedule{Cron: "@daily", Value: strings.Repeat("x", c.valueBytes)}
		}
		plan := newPlanner(Cluster{Topics: map[string]Topic{"jobs": wanted}}, Options{Prune: c.prune}).
			plan(&state{topics: map[string]topicState{"jobs": actual}})
		if fits := len(plan.Problems) == 0; fits != c.fits {
			t.Errorf("%+v has the problems %v", c, plan.Problems)
		}
		if first := plan.Changes[0].Text; c.prune && !strings.HasPrefix(first, "delete") {
			t.Errorf("%+v starts with %q, want a deletion that makes room", c, first)
		}
	}
}
