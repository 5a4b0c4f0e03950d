package main

// queues holds the rules for the order, limits, retries and retention of jobs.
var queues = []mutant{
	{
		Name:  "queue-order",
		Rule:  "A record waits for the earlier ones of its key.",
		Find:  "int(k.active) < g.activeMax",
		Put:   "g.activeMax > 0",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-key-after-start",
		Rule:  "A record that was begun has its key again after a start.",
		Find:  "r.attempts > 0 || r.state == Delayed || r.mark != free",
		Put:   "false",
		Tests: []string{"TestKeyStaysLockedThroughAPowerLoss"},
	},
	{
		Name:  "queue-in-flight",
		Rule:  "Leased records count against the limit of their group.",
		Find:  "r.Held += v.window.Leased()",
		Put:   "_ = v",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-rate",
		Rule:  "A group keeps to its rate.",
		Find:  "l.bucket.Take(now-now%rateStep, l.interval(), h.reserved)",
		Put:   "",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-pause",
		Rule:  "A paused group gets nothing.",
		Find:  "q.partition.Retired || q.settings.Paused",
		Put:   "q.partition.Retired",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-breaker",
		Rule:  "An open circuit breaker lets only trials through.",
		Find:  "return min(free, 1-l.held),",
		Put:   "return free,",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-priority",
		Rule:  "An urgent record overtakes a backlog.",
		Find:  "min(attributes.Priority, uint8(len(s.since)-1))",
		Put:   "min(attributes.Priority, 0)",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "jobs-idle-group",
		Rule:  "An idle queue group keeps its progress.",
		Find:  "needed := expiring && d.needed",
		Put:   "needed := false",
		Tests: []string{"TestJobsAreNeitherLostNorRerun"},
	},
	{
		Name:  "jobs-retention",
		Rule:  "Retention waits for unfinished jobs.",
		Find:  "hold = min(hold, holder.RetentionHold())",
		Put:   "hold = max(hold, holder.RetentionHold())",
		Tests: []string{"TestJobsAreNeitherLostNorRerun"},
	},
	{
		Name:  "jobs-replay",
		Rule:  "A replayed job goes to one group.",
		Find:  "len(only) > 0 && string(only) != q.name",
		Put:   "len(only) < 0",
		Tests: []string{"TestJobsAreNeitherLostNorRerun"},
	},
	{
		Name:  "jobs-snooze",
		Rule:  "A snooze uses no attempt.",
		Find:  "Attempts: uint16(r.Attempt) - 1}",
		Put:   "Attempts: uint16(r.Attempt)}",
		Tests: []string{"TestJobsAreNeitherLostNorRerun"},
	},
	{
		Name:  "jobs-last-error",
		Rule:  "A job's last error survives a restart.",
		Find:  "if _, text := r.reason(); w.Pending(offset)",
		Put:   "if _, text := r.reason(); text != \"\" {\n} else if w.Pending(offset)",
		Tests: []string{"TestJobsAreNeitherLostNorRerun"},
	},
}
