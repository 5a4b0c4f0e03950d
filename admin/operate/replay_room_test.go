package operate

import (
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAReplayWaitsForASlowJobButNotForever(t *testing.T) {
	working := pulsemq.GroupListing{Members: 1}
	for name, c := range map[string]struct {
		group   groupProgress
		after   time.Duration
		stalled bool
	}{
		"idle workers":        {groupProgress{GroupListing: working}, time.Minute, true},
		"restarting workers":  {groupProgress{}, time.Second, false},
		"stopped workers":     {groupProgress{busy: true}, time.Minute, true},
		"a slow job":          {groupProgress{GroupListing: working, busy: true}, time.Minute, false},
		"other jobs progress": {groupProgress{GroupListing: working, next: 1}, time.Minute, false},
		"a stuck job":         {groupProgress{GroupListing: working, next: 1, busy: true}, time.Hour, true},
		"a shrinking backlog": {groupProgress{GroupListing: working, oldest: 1}, time.Hour, false},
	} {
		var w stallWatch
		start := time.Unix(1, 0)
		w.stalled(groupProgress{}, start, 15*time.Second)
		if got := w.stalled(c.group, start.Add(c.after), 15*time.Second); got != c.stalled {
			t.Errorf("%s: stalled is %t, want %t", name, got, c.stalled)
		}
	}
}
