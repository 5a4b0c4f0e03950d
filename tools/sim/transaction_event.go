package main

import (
	"fmt"
	"strings"
)

// transactionEvent is something that transaction runs must do now and then to prove anything.
type transactionEvent int

const (
	eventCommit transactionEvent = iota
	eventAbort
	eventResumedCommit
	eventCommitGivenUp
	eventFenced
	eventWriteRefused
	eventSequenceRefused
	eventOffsetRefused
	eventLeaseLost
	eventChallenge
	eventLateRequest
	eventCrash
	eventZombie
	eventLeaderTransfer
	eventReaderBlocked
	eventAbortedSeen
	eventFollowerRead
	eventOldRangeRead
	eventJobRead
	eventCompacted
	eventExpired
	eventWeakTopic
	eventReplicaCopy
	eventCorruptMarker
	eventCorruptDecision
	eventCorruptionFound
	eventAbortInDoubt
	eventCoordinatorLoss
	eventAuditAfterCorruption
	eventEpochsExhausted
	eventOperatorAbort
	eventGroupReset
	eventGroupDeleted
	eventCommitAfterChange
	eventDiskFull
	eventEndedOnFullDisks
	eventForcedRecovery
	eventCommitLost
	eventLostHistoryAbort
	transactionEvents
)

var transactionEventNames = [transactionEvents]string{
	eventCommit:               "commits",
	eventAbort:                "aborts",
	eventResumedCommit:        "resumed commits",
	eventCommitGivenUp:        "commits given up",
	eventFenced:               "producers fenced or timed out",
	eventWriteRefused:         "batches refused",
	eventSequenceRefused:      "sequences refused",
	eventOffsetRefused:        "offsets refused",
	eventLeaseLost:            "leases lost",
	eventChallenge:            "challenges",
	eventLateRequest:          "requests on abandoned connections",
	eventCrash:                "client crashes",
	eventZombie:               "zombies",
	eventLeaderTransfer:       "leader transfers",
	eventReaderBlocked:        "reads stopped by an open transaction",
	eventAbortedSeen:          "aborted batches read uncommitted",
	eventFollowerRead:         "full reads of a follower",
	eventOldRangeRead:         "reads beyond the table of aborted ranges",
	eventJobRead:              "results leased as jobs",
	eventCompacted:            "results compacted",
	eventExpired:              "results removed by retention",
	eventWeakTopic:            "topics without fsync",
	eventReplicaCopy:          "replica copies",
	eventCorruptMarker:        "markers corrupted",
	eventCorruptDecision:      "coordinator entries corrupted",
	eventCorruptionFound:      "runs in which a node found corruption",
	eventAbortInDoubt:         "aborts for a lost outcome",
	eventCoordinatorLoss:      "coordinators that lost an entry",
	eventAuditAfterCorruption: "full audits after the only copy was corrupted",
	eventEpochsExhausted:      "producer IDs out of epochs",
	eventOperatorAbort:        "aborts by an operator",
	eventGroupReset:           "groups reset",
	eventGroupDeleted:         "groups deleted",
	eventCommitAfterChange:    "commits after a reset or deletion",
	eventDiskFull:             "writes rejected by a full disk",
	eventEndedOnFullDisks:     "runs that ended all transactions on full disks",
	eventForcedRecovery:       "forced recoveries",
	eventCommitLost:           "commits on nodes about to be abandoned",
	eventLostHistoryAbort:     "aborts after lost history",
}

// transactionCounts counts each transactionEvent.
type transactionCounts [transactionEvents]int

func (c *transactionCounts) add(o *transactionCounts) {
	for e, n := range o {
		c[e] += n
	}
}

func (c *transactionCounts) String() string {
	var parts []string
	for e, n := range c {
		parts = append(parts, fmt.Sprint(n, " ", transactionEventNames[e]))
	}
	return strings.Join(parts, ", ")
}
