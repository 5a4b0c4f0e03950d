package main

import "time"

const (
	mib = 1 << 20

	// afterAnHour is the warmup of measures that include something which the broker always keeps for an hour:
	// the objects of deleted topics, metadata snapshots in the bucket, and unused transactional IDs.
	afterAnHour = 65 * time.Minute
)

// A measure is a quantity that is sampled, and the rule that its samples must follow.
type measure struct {
	name   string
	rule   rule
	warmup time.Duration // if it is longer than a quarter of the run
}

var (
	// The charts of deleted topics and groups make the heap a sawtooth of 2.5 MiB and about 20 minutes. That needs
	// the longest windows.
	heap        = &measure{"heap MiB", level(2.5, 0), 0}
	mirrorHeap  = &measure{heap.name, level(0.5, 0), 0}
	stateMemory = &measure{"state MiB", level(0.1, 0.1), afterAnHour}
	payloads    = &measure{"arena MiB", level(4, 0.1), 0}
	resident    = &measure{"RSS MiB", level(8, 0.05), afterAnHour}
	goroutines  = &measure{"goroutines", level(15, 0), 0}
	descriptors = &measure{"fds", level(30, 0), 0}
	series      = &measure{"series", level(50, 0.2), 0}
	topicCount  = &measure{"topics", level(6, 0), 0}
	groupCount  = &measure{"groups", level(20, 0), 0}
	cpu         = &measure{"CPU %", level(1, 0.75), 0}
	alerts      = &measure{"critical", clears, 0}

	topicFiles    = &measure{"files", level(30, 0), 0}
	topicBytes    = &measure{"topic MiB", level(4, 0.1), 0}
	internalFiles = &measure{"int. files", level(60, 0), 0}
	internalBytes = &measure{"int. MiB", level(4, 0.1), 0}
	metadataBytes = &measure{"meta MiB", below(80), 0} // the log keeps 64 MiB, plus a segment
	otherFiles    = &measure{"other files", level(6, 0), 0}
	otherBytes    = &measure{"other MiB", level(1, 0), 0}

	bucketObjects = &measure{"objects", level(20, 0.1), afterAnHour}
	bucketBytes   = &measure{"MiB", level(8, 0.1), 0}
)

// columns are printed for each process.
var columns = []*measure{heap, stateMemory, payloads, resident, goroutines, descriptors, topicFiles, topicBytes,
	internalFiles, internalBytes, metadataBytes, otherFiles, otherBytes, series, topicCount, groupCount, cpu, alerts}

// work returns the measure of a counter that must keep rising.
func work(name string) *measure { return &measure{name: name, rule: continues} }
