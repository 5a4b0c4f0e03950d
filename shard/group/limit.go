package group

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// limitReportTime is how long a group reports a limit after it last reached it.
	limitReportTime = int64(5 * time.Minute)
	// limitLogInterval is the minimum time between a shard's log messages about limits.
	limitLogInterval = int64(time.Second)
)

// limitReport is the limit that a group reached last. Kafka's classic protocol has no error messages, so
// the log and the alert are the only explanation.
type limitReport struct {
	limit  core.GroupLimit
	until  int64 // monotonic
	logged bool
}

func (r *limitReport) at(now int64) core.GroupLimit {
	if now >= r.until {
		return core.GroupLimitNone
	}
	return r.limit
}

// reportLimit reports the limit that the group has just reached, if any.
func (c *Coordinator) reportLimit(e *groupState) {
	if e.reached == core.GroupLimitNone {
		return
	}
	m, r := c.shard(), &e.report
	*r = limitReport{e.reached, m.Now + limitReportTime, r.logged && r.at(m.Now) == e.reached}
	if e.reached = core.GroupLimitNone; !r.logged && m.Now >= m.limitQuietUntil {
		r.logged, m.limitQuietUntil = true, m.Now+limitLogInterval
		m.Ports.Log.Warn("a group has reached a limit", "group", e.Name, "consumers", len(e.Members),
			"why", r.limit.String())
	}
}
