package main

// pressure holds the rules that keep a broker correct when its memory is full.
var pressure = []mutant{
	{
		Name:  "evict-only-idle-producers",
		Rule:  "A producer is evicted only after 5 idle minutes.",
		Find:  "idle := t.Shard.UptimeSince(p.seen)",
		Put:   "idle := t.Shard.UptimeSince(0)",
		Tests: []string{"TestMemoryPressure"},
	},
	{
		Name:  "keep-own-producers",
		Rule:  "A full broker remembers the producers of dead letters and scheduled messages.",
		Find:  "age >= evictionAge && p.id < core.DeadLetterProducerMin",
		Put:   "age >= evictionAge",
		Tests: []string{"TestMemoryPressure"},
	},
	{
		Name:  "cron-lane",
		Rule:  "Cron messages don't wait for deduplication memory.",
		Find:  "due), state.LaneRecurring)",
		Put:   "due), state.LaneDelayed)",
		Tests: []string{"TestCronRunsOnTimeWhileDeduplicationMemoryIsFull"},
	},
	{
		Name:  "cron-producer",
		Rule:  "Delayed messages that a cron message has overtaken are not dropped as retries.",
		Find:  "series += recurringSeries",
		Put:   "series += 0",
		Tests: []string{"TestCronRunsOnTimeWhileDeduplicationMemoryIsFull"},
	},
	{
		Name:  "cron-ends-pause",
		Rule:  "A backlog of delayed messages doesn't postpone a cron run.",
		Find:  "pause = min(pause, r.recurring.nextAfter(r.lastMillis)-r.lastMillis)",
		Put:   "",
		Tests: []string{"TestCronRunsOnTimeWhileDeduplicationMemoryIsFull"},
	},
	{
		Name:  "jobs-on-full-nodes",
		Rule:  "A queue group can have some unfinished jobs even if the memory is full.",
		Find:  "return max(window.SlotsMin-w.Size(), w.SpareSlots()+",
		Put:   "return min(window.SlotsMin-w.Size(), ",
		Tests: []string{"TestMemoryPressure"},
	},
	{
		Name:  "close-releases-requests",
		Rule:  "A closed connection releases the memory of its unanswered requests.",
		Find:  "r.Memory.SmallRequests.Release(&s.small)",
		Put:   "",
		Tests: []string{"TestMemoryPressure"},
	},
	{
		Name:  "producer-overflow",
		Rule:  "A full partition remembers the producers that may still retry a batch.",
		Find:  "delete(t.byID, p.id); t.mayRetry(p, now)",
		Put:   "delete(t.byID, p.id); false",
		Tests: []string{"TestARetryIsStoredOnceAfterAFloodOfProducers", "TestDeadLetterProducersOutlastFloods"},
	},
	{
		Name:  "producer-overflow-snapshot",
		Rule:  "A state file keeps the producers that a full partition has displaced.",
		Find:  "b = t.overflow.append(b)",
		Put:   "",
		Tests: []string{"TestARetryIsStoredOnceAfterAFloodOfProducers"},
	},
	{
		Name:  "producer-overflow-outage",
		Rule:  "An outage doesn't count as the idle time of a displaced producer.",
		Find:  "int64(overflowStepMax)/second))",
		Put:   "1<<20))",
		Tests: []string{"TestActiveProducersSurviveFloods"},
	},
	{
		Name:  "producer-overflow-full",
		Rule:  "A partition refuses a new producer instead of forgetting an active one.",
		Find:  "b.Source != port.FromMirror && t.displacesActive(b.Producer)",
		Put:   "false",
		Tests: []string{"TestAFullOverflowRefusesProducersUntilItsOldestAreIdle"},
	},
}
