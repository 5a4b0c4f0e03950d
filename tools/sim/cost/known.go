package main

import "slices"

// knownFailures lists the checks that the broker fails, by cause. Fixing one fails the run until it is removed here.
var knownFailures = map[string][]string{
	"A coordinator assigns all of a group's partitions in one turn.": {
		"push-consumer/partitions/start/turn",
		"kafka-consumer/partitions/start/turn",
		"kafka-consumer/topics/start/turn",
		"admin/partitions/start/turn",
	},
	"A subscription ends in all its partitions in one turn.": {
		"push-consumer/partitions/stop/turn",
		"worker/partitions/stop/turn",
		"worker/topics/stop/turn",
	},
	"Each change of a group's members walks all of them, and one turn handles many changes.": {
		"push-consumer/connections/start/turn",
		"push-consumer/connections/stop/turn",
		"worker/connections/start/turn",
		"worker/connections/stop/turn",
		"kafka-consumer/connections/start/turn",
		"kafka-consumer/connections/stop/turn",
		"share-consumer/connections/start/turn",
		"share-consumer/connections/stop/turn",
		"admin/connections/start/turn",
		"admin/connections/stop/turn",
	},
	"A queue group's capacity is computed from all queue groups of its partition.": {
		"worker/groups/start/work",
		"worker/groups/start/turn",
		"worker/groups/stop/work",
		"worker/groups/stop/turn",
		"share-consumer/groups/start/work",
		"share-consumer/groups/start/turn",
	},
	"Without incremental fetch sessions, each Kafka fetch lists all partitions.": {
		"kafka-consumer/partitions/idle/turn",
		"kafka-consumer/partitions/steady/work",
		"kafka-consumer/partitions/steady/turn",
		"kafka-consumer/topics/steady/work",
		"classic-consumer/partitions/idle/turn",
		"classic-consumer/partitions/steady/work",
		"classic-consumer/partitions/steady/turn",
		"classic-consumer/topics/steady/work",
	},
	"A reactor decodes a Kafka request, and builds its response, in one turn.": {
		"classic-consumer/partitions/start/turn",
		"kafka-lag/partitions/steady/turn",
		"kafka-admin/topics/steady/turn",
	},
	"Each share fetch ends with a recall of credit, which looks at all partitions of the session.": {
		"share-consumer/partitions/start/turn",
		"share-consumer/partitions/idle/turn",
		"share-consumer/partitions/steady/work",
		"share-consumer/partitions/steady/turn",
		"share-consumer/topics/start/turn",
		"share-consumer/topics/idle/turn",
		"share-consumer/topics/steady/work",
		"share-consumer/topics/steady/turn",
	},
	"A change of the metadata refreshes the settings of all queue groups in one turn.": {
		"admin/partitions/steady/turn",
		"kafka-admin/partitions/steady/turn",
	},
}

func isKnown(check string) bool {
	for _, checks := range knownFailures {
		if slices.Contains(checks, check) {
			return true
		}
	}
	return false
}
