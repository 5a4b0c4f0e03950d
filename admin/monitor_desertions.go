package admin

import (
	"log/slog"
	"slices"
	"time"
)

const (
	// desertedNamesMax is how many groups one line of the log names.
	desertedNamesMax = 10

	// desertedPause is the least time between two such lines: members that come and go must not
	// push all else out of the events.
	desertedPause = time.Minute
)

// desertions logs the groups that have lost their last member. It compares counters and not sizes,
// since a member may come and go between two samples.
type desertions struct {
	told   map[string]uint64 // by group, the count that needs no line any more
	logged time.Time
}

// note takes the counts of a sample. What happens during a pause is told after it.
func (d *desertions) note(log *slog.Logger, now time.Time, counts map[string]uint64) {
	if now.Sub(d.logged) < desertedPause {
		return
	}
	var deserted []string
	for name, count := range counts {
		// A group that is made or read anew counts from 0 again.
		if count > 0 && count != d.told[name] {
			deserted = append(deserted, name)
		}
	}
	if d.told = counts; deserted != nil {
		d.logged = now
		slices.Sort(deserted)
		log.Info("groups have lost their last member", "count", len(deserted),
			"groups", deserted[:min(len(deserted), desertedNamesMax)])
	}
}
