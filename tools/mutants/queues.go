package main

// queues are the rules of order, limits and priorities in queue groups.
var queues = []mutant{
	{
		Name:  "queue-order",
		Rule:  "A record waits for the earlier ones of its key.",
		Find:  "k.active < g.activeMax",
		Put:   "g.activeMax > 0",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-key-over-levels",
		Rule:  "Records of one key are not at work together, whatever their priorities.",
		Find:  "l.holders < g.activeMax",
		Put:   "true",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-key-after-start",
		Rule:  "A record that was begun has its key again after a start.",
		Find:  "r.attempts > 0 || r.mark != free",
		Put:   "false",
		Tests: []string{"TestAKeyStaysWithItsRecordThroughAPowerCut"},
	},
	{
		Name:  "queue-key-waits-alone",
		Rule:  "Other keys pass one that fails by more than a window.",
		Find:  "v.add(window.Op{Kind: window.Compact})",
		Put:   "",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-key-rate",
		Rule:  "A key keeps to its rate.",
		Find:  "k.bucket.Take(now, w.gate.interval, 1)",
		Put:   "",
		Tests: []string{"TestOrderLimitsAndPriorities"},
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
		Find:  "q.partition.Gone || q.settings.Paused",
		Put:   "q.partition.Gone",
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
		Name:  "queue-breaker-after-start",
		Rule:  "A circuit breaker stays open through a start.",
		Find:  "l.breaker.inherit(&l.config, now)",
		Put:   "",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
	{
		Name:  "queue-priority",
		Rule:  "An urgent record overtakes a backlog.",
		Find:  "min(attributes.Priority, uint8(len(s.since)-1))",
		Put:   "min(attributes.Priority, 0)",
		Tests: []string{"TestOrderLimitsAndPriorities"},
	},
}
