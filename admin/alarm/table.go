package alarm

import (
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/admin/words"
)

// down has no condition: a broker that does not answer has no signals.
var down = &Alarm{
	Name: "NodeDown", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "Node %s does not answer",
	Meaning: "it cannot be asked",
	Next:    "Read the end of its log, and start it again.",
}

// Table has every alarm. After a change, make generate writes rules and manual anew.
var Table = []*Alarm{down, {
	Name: "DiskFull", Severity: Act, Scope: Node, Page: "operations/retention.md",
	Summary: "The disk of node %s is full",
	Meaning: "producers are refused",
	Next:    "Free space, or trim the largest topics.",
	when:    positive("pulsemq_storage_full"),
}, {
	Name: "DiskFailing", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "The disk of node %s fails",
	Meaning: "a write or a sync failed in the last hour",
	Next:    "Read the kernel's log, and replace the disk.",
	when:    []condition{{increase, "pulsemq_storage_failures_total", 60, ">", 0}},
}, {
	Name: "Damage", Severity: Act, Scope: Topic, Page: "operations/recovery.md",
	Summary: "%s is damaged",
	Meaning: "the disk has lost stored records",
	Next:    "See which with pulsectl topic describe, and check the disk.",
	when:    positive("pulsemq_topic_damages"),
	detail:  counted("ranges of records lost: %s"),
}, {
	Name: "PartitionUnavailable", Severity: Act, Scope: Topic, Page: "operations/recovery.md",
	Summary: "%s has partitions that cannot serve",
	Meaning: "a partition could not be opened",
	Next:    "Read why in the log, mend it, and restart the node.",
	when:    positive("pulsemq_topic_partitions_unavailable"),
}, {
	Name: "NoLeader", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "Partitions of node %s have no leader",
	Meaning: "for a minute it has not been able to serve some that it is to lead",
	Next:    "Bring a majority of their replicas back.",
	when:    []condition{{lowest, "pulsemq_leaderless_partitions", 1, ">", 0}},
}, {
	Name: "GroupWithoutMembers", Severity: Act, Scope: Group, Page: "groups.md",
	Summary: "%s has no members",
	Meaning: "nobody has read for a minute, and records are older than that",
	Next:    "Start its consumers, or delete the group.",
	when: []condition{
		{last, "pulsemq_group_lag_records", 0, ">", 0},
		{last, "pulsemq_group_lag_seconds", 0, ">", 60},
		{highest, "pulsemq_group_size", 1, "==", 0}},
	detail: func(v []float64) string {
		return words.Count(v[0]) + " unread, the oldest for " + words.Seconds(v[1])
	},
}, {
	Name: "GroupFallsBehind", Severity: Act, Scope: Group, Page: "groups.md",
	Summary: "%s falls behind",
	Meaning: "it has members, is not paused, is more than a minute behind, and its backlog has grown in 5 minutes",
	Next:    "Add members, or look at what slows them.",
	when: []condition{
		{last, "pulsemq_group_lag_seconds", 0, ">", 60},
		{delta, "pulsemq_group_backlog_records", 5, ">", 0},
		{lowest, "pulsemq_group_backlog_records", 1, ">", 0},
		{highest, "pulsemq_group_size", 1, ">", 0},
		{last, "pulsemq_group_queue_paused_partitions", 0, unless, 0},
		{last, "pulsemq_group_queue_breaker_open_partitions", 0, unless, 0}},
	detail: func(v []float64) string {
		return words.Seconds(v[0]) + " behind, " + words.Count(v[1]) + " more unread within 5 min"
	},
}, {
	Name: "QueueBlocked", Severity: Act, Scope: Group, Page: "operations/queues.md",
	Summary: "%s is held up by its oldest records",
	Meaning: "a partition's window has been full for a minute",
	Next:    "See which records with pulsectl queue describe.",
	when:    []condition{{lowest, "pulsemq_group_queue_windows_full", 1, ">", 0}},
}, {
	Name: "BreakerOpen", Severity: Act, Scope: Group, Page: "queues.md",
	Summary: "%s is stopped by its circuit breaker",
	Meaning: "too many of its deliveries have failed",
	Next:    "Mend what its workers need; it goes on when a trial succeeds.",
	when:    positive("pulsemq_group_queue_breaker_open_partitions"),
}, {
	Name: "ScheduledDamage", Severity: Act, Scope: Node, Page: "queues.md",
	Summary: "Scheduled messages of node %s are damaged",
	Meaning: "some could not be read in the last hour",
	Next:    "Read the log for their topic, and check the disk.",
	when:    []condition{{increase, "pulsemq_scheduled_damages_total", 60, ">", 0}},
}, {
	Name: "InternalError", Severity: Act, Scope: Node, Page: "operations/monitoring.md",
	Summary: "Node %s has met a bug",
	Meaning: "a client was answered INTERNAL in the last hour",
	Next:    "Report it, with the log.",
	when:    []condition{{increase, `pulsemq_request_failures_total{code="INTERNAL"}`, 60, ">", 0}},
}, {
	Name: "UnderReplicated", Severity: Watch, Scope: Node, Page: "operations/cluster.md",
	Summary: "Partitions of node %s lack replicas",
	Meaning: "a follower has not been in sync for a minute",
	Next:    "See which with pulsectl cluster partitions --unhealthy.",
	when:    []condition{{lowest, "pulsemq_under_replicated_partitions", 1, ">", 0}},
}, {
	Name: "DiskFillsUp", Severity: Watch, Scope: Node, Page: "operations/retention.md",
	Summary: "The disk of node %s is full within 4 h",
	Meaning: "at the pace of the last 30 minutes",
	Next:    "Shorten the retention of the largest topics, or add space.",
	when:    []condition{{forecast, "pulsemq_disk_free_bytes", 30, "<", 0}},
}, {
	Name: "DeadLetters", Severity: Watch, Scope: Topic, Page: "operations/queues.md",
	Summary: "%s gets dead letters",
	Meaning: "a queue group gave records up in the last 10 minutes",
	Next:    "Read why with pulsectl dlq peek %s --from @-15m, mend it, replay them.",
	when:    []condition{{increase, "pulsemq_topic_dead_letters_total", 10, ">", 0}},
	detail:  counted("%s in the last 10 min"),
	others:  "See which topic with pulsectl dlq list, read why, mend it, replay them.",
}, {
	Name: "DeadRecords", Severity: Watch, Scope: Group, Page: "operations/queues.md",
	Summary: "%s has given up records",
	Meaning: "they are dead, and their topic has no dead-letter topic",
	Next:    "Set dead.letter.topic, or discard them.",
	when:    positive("pulsemq_group_queue_dead_records"),
	detail:  counted("%s without a dead-letter topic"),
}, {
	Name: "QueuePaused", Severity: Watch, Scope: Group, Page: "queues.md",
	Summary: "%s is paused",
	Meaning: "its members get nothing",
	Next:    "When the reason is gone, run pulsectl queue resume.",
	when:    positive("pulsemq_group_queue_paused_partitions"),
}, {
	Name: "ScheduledLate", Severity: Watch, Scope: Topic, Page: "queues.md",
	Summary: "%s gets its scheduled messages late",
	Meaning: "one has been due for more than a minute",
	Next:    "Look for a full disk, or a partition without a leader.",
	when:    []condition{{last, "pulsemq_scheduled_late_seconds", 0, ">", 60}},
	detail:  func(v []float64) string { return "by " + words.Seconds(v[0]) },
}, {
	Name: "Overloaded", Severity: Watch, Scope: Node, Page: "operations/sizing.md",
	Summary: "Node %s refuses requests",
	Meaning: "clients were answered OVERLOADED in the last 5 minutes",
	Next:    "See whether disk, processor or memory is short.",
	when: []condition{{increase, `pulsemq_request_failures_total{code="OVERLOADED"}`, 5, ">",
		0}},
	detail: counted("%s answered OVERLOADED in the last 5 min"),
}, {
	Name: "CertificateExpires", Severity: Watch, Scope: Node, Page: "operations/security.md",
	Summary: "A certificate of node %s runs out",
	Meaning: "it has less than 7 days left",
	Next:    "Replace its files; the broker reads them anew.",
	when: []condition{
		{last, "pulsemq_certificate_expires_seconds", 0, "!=", 0},
		{last, "pulsemq_certificate_expires_seconds", 0, "<", 7 * 24 * 60 * 60}},
}, {
	Name: "Unprotected", Severity: Watch, Scope: Node, Page: "operations/security.md",
	Summary: "Node %s is not protected",
	Meaning: "others reach it without TLS or without a login",
	Next:    "Turn both on, or say in its settings that this is meant.",
	when:    positive("pulsemq_unprotected"),
}, {
	Name: "ClockJumped", Severity: Watch, Scope: Node, Page: "operations/retention.md",
	Summary: "The clock of node %s has jumped",
	Meaning: "by more than storage.clock-jump-max",
	Next:    "Check its time service.",
	when:    positive("pulsemq_clock_jumped"),
}, {
	Name: "UringRefused", Severity: Watch, Scope: Node, Page: "operations/deploying.md",
	Summary: "Node %s cannot use io_uring",
	Meaning: "worker threads do the disk's work, which is slower",
	Next:    "In a container, use the image's seccomp profile.",
	when:    positive("pulsemq_disk_io_uring_refused"),
}, {
	Name: "ScrubLate", Severity: Watch, Scope: Node, Page: "operations/recovery.md",
	Summary: "Node %s is late in verifying stored records",
	Meaning: "some were not read for twice storage.scrub-interval",
	Next:    "Raise storage.scrub-rate.",
	when:    positive("pulsemq_scrub_late"),
}, {
	Name: "UpgradeNotFinal", Severity: Watch, Scope: Node, Page: "operations/upgrading.md",
	Summary: "The upgrade of node %s is not final",
	Meaning: "its new features are off, and the release before can still start",
	Next:    "When you will not go back, run pulsectl upgrade finalize.",
	when:    positive("pulsemq_feature_levels_ahead"),
}}

func positive(metric string) []condition { return []condition{{last, metric, 0, ">", 0}} }

func counted(format string) func([]float64) string {
	return func(v []float64) string { return fmt.Sprintf(format, words.Count(math.Round(v[0]))) }
}
