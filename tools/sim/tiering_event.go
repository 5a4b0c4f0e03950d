package main

import (
	"fmt"
	"strings"
)

// tieringEvent is something that tiering runs must do now and then to prove anything.
type tieringEvent int

const (
	eventObject tieringEvent = iota
	eventPage
	eventPoint
	eventSnapshot
	eventOffload
	eventColdRead
	eventColdLookup
	eventColdKafkaRead
	eventColdJob
	eventTinyCacheRead
	eventSwept
	eventOrphanSwept
	eventPurged
	eventRewrite
	eventRemoteCopy
	eventRemoteTrim
	eventRetentionBytes
	eventTurnedOff
	eventTransactionCommit
	eventTransactionAbort
	eventJobInTransaction
	eventTombstoneRemoved
	eventWeakUpload
	eventRequestFailed
	eventLatePut
	eventLateDelete
	eventOutage
	eventWrongBucket
	eventCorruptDownload
	eventRestore
	eventRestoreLoss
	eventRestoredCluster
	eventInheritedRead
	eventTimerRestored
	eventTruncatedReader
	eventUntieredRestored
	eventRefill
	eventClone
	eventClusterFenced
	eventPartitionFenced
	tieringEvents
)

var tieringEventNames = [tieringEvents]string{
	eventObject:            "objects",
	eventPage:              "pages",
	eventPoint:             "restore points",
	eventSnapshot:          "metadata snapshots",
	eventOffload:           "offloads",
	eventColdRead:          "cold reads",
	eventColdLookup:        "cold lookups by time",
	eventColdKafkaRead:     "cold reads by Kafka consumers",
	eventColdJob:           "cold jobs",
	eventTinyCacheRead:     "cold reads through a tiny cache",
	eventSwept:             "objects swept",
	eventOrphanSwept:       "orphans swept",
	eventPurged:            "keys of deleted topics removed",
	eventRewrite:           "rewrites",
	eventRemoteCopy:        "copies from the remote end",
	eventRemoteTrim:        "log starts moved in the bucket",
	eventRetentionBytes:    "log starts moved by retention.bytes",
	eventTurnedOff:         "topics with tiering turned off",
	eventTransactionCommit: "commits",
	eventTransactionAbort:  "aborts",
	eventJobInTransaction:  "jobs acked in transactions",
	eventTombstoneRemoved:  "tombstones removed",
	eventWeakUpload:        "uploaded batches of topics without sync",
	eventRequestFailed:     "failed requests",
	eventLatePut:           "late puts",
	eventLateDelete:        "late deletes",
	eventOutage:            "outages",
	eventWrongBucket:       "starts with a wrong URL",
	eventCorruptDownload:   "corrupt downloads",
	eventRestore:           "restores",
	eventRestoreLoss:       "partitions restored without their last records",
	eventRestoredCluster:   "restored clusters that grew",
	eventInheritedRead:     "reads of inherited objects",
	eventTimerRestored:     "scheduled messages that outlived their cluster",
	eventTruncatedReader:   "consumers ahead of a restore",
	eventUntieredRestored:  "untiered partitions that came back empty",
	eventRefill:            "abandoned partitions that continued from a restore point",
	eventClone:             "clones",
	eventClusterFenced:     "fenced clusters",
	eventPartitionFenced:   "fenced partitions",
}

// tieringCounts counts each tieringEvent.
type tieringCounts [tieringEvents]int

func (c *tieringCounts) add(o *tieringCounts) {
	for e, n := range o {
		c[e] += n
	}
}

func (c *tieringCounts) String() string {
	var parts []string
	for e, n := range c {
		parts = append(parts, fmt.Sprint(n, " ", tieringEventNames[e]))
	}
	return strings.Join(parts, ", ")
}
