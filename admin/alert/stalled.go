package alert

import (
	"slices"

	"github.com/pulsemq/pulsemq/admin/report"
)

// These alerts are about a group's consumers, which operate.GetOverview names in the detail.
const (
	GroupWithoutMembers = "GroupWithoutMembers"
	GroupStopped        = "GroupStopped"
	GroupNotReading     = "GroupNotReading"
	GroupFallsBehind    = "GroupFallsBehind"
)

var stalled = condition{last, "pulsemq_group_stalled_seconds", 0, ">", 60}

// IsStalled reports whether a group has made no progress for a minute in a partition that has messages for it.
func IsStalled(brokers []report.Status, group string) bool {
	return slices.ContainsFunc(brokers, func(s report.Status) bool { return stalled.holds(s.Signals[stalled.signal()][group]) })
}
