package admin

import (
	"log/slog"
	"slices"
	"time"
)

const (
	// desertedNamesMax limits the groups named in one log line.
	desertedNamesMax = 10

	// desertedPause is the minimum interval between such lines, so that flapping consumers cannot
	// push everything else out of the event list.
	desertedPause = time.Minute
)

// desertions logs the groups that have lost their last member. It compares counters and not sizes,
// since a member may come and go between two samples.
type desertions struct {
	reported map[string]uint64 // by group, the count already accounted for
	logged   time.Time
}

// note processes a sample's counts. Changes during desertedPause are logged when it ends.
func (d *desertions) note(log *slog.Logger, now time.Time, counts map[string]uint64) {
	if now.Sub(d.logged) < desertedPause {
		return
	}
	var deserted []string
	for name, count := range counts {
		// A group that is recreated or reloaded counts from 0 again.
		if count > 0 && count != d.reported[name] {
			deserted = append(deserted, name)
		}
	}
	if d.reported = counts; deserted != nil {
		d.logged = now
		slices.Sort(deserted)
		log.Info("groups have lost their last member", "count", len(deserted),
			"groups", deserted[:min(len(deserted), desertedNamesMax)])
	}
}
