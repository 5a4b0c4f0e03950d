package mirror

import (
	"maps"
	"slices"
	"time"
)

// quietWatch finds the topics that are still being written to, and the groups that still commit.
type quietWatch struct {
	period  time.Duration
	marks   map[partitionKey]int64
	began   time.Time
	changed map[string]time.Time // by topic: when its watermarks last changed

	commits   map[string]map[partitionKey]int64 // by group
	committed map[string]time.Time              // by group: when its offsets last changed
}

// busy records the watermarks. It returns the topics that have changed within the period, and whether
// it has watched for a whole period.
func (w *quietWatch) busy(marks map[partitionKey]int64, now time.Time) (topics []string, watched bool) {
	if w.changed == nil {
		w.began, w.changed = now, map[string]time.Time{}
	}
	for key, mark := range marks {
		if w.marks != nil && w.marks[key] != mark {
			w.changed[key.topic] = now
		}
	}
	w.marks = marks
	maps.DeleteFunc(w.changed, func(_ string, at time.Time) bool { return now.Sub(at) > w.period })
	return slices.Sorted(maps.Keys(w.changed)), now.Sub(w.began) >= w.period
}

// committing records the groups' offsets, and returns the groups whose offsets have changed within the
// period. A consumer that assigns its own partitions, as Flink does, is not a member of its group, so
// only its commits show that it is running.
func (w *quietWatch) committing(commits map[string]map[partitionKey]int64, now time.Time) map[string]bool {
	first := w.commits == nil
	if first {
		w.commits, w.committed = map[string]map[partitionKey]int64{}, map[string]time.Time{}
	}
	recent := map[string]bool{}
	for group, offsets := range commits {
		if !first && !maps.Equal(offsets, w.commits[group]) {
			w.committed[group] = now
		}
		w.commits[group] = offsets
		recent[group] = now.Sub(w.committed[group]) <= w.period
	}
	return recent
}
