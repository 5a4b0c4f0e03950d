package alert

import (
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/core"
)

// down has no condition, because an unreachable broker reports no signals.
var down = &Alert{
	Name: "NodeDown", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "Node %s is down",
	Meaning: "the node is not responding",
	Check:   "`pulsectl cluster nodes` shows which nodes are up. On the node's machine, check whether the process is running and reachable.",
	Next:    "Read the end of the node's log to find the cause, then start it again. If it is running, check its advertised-host and advertised-port settings.",
}

// connectionLimit is normally a warning that is based on a node's metrics. If the node also rejects the
// health check's own connection, no metrics are available, and the alert is raised as critical.
var connectionLimit = &Alert{
	Name: "ConnectionLimit", Severity: Watch, Scope: Node, Page: "operations/troubleshooting.md",
	Summary: "Node %s is rejecting new connections",
	Meaning: "the node has rejected connections in the last minute, because of network.max-connections or network.max-connections-per-ip",
	Check:   "The node logs the limit and a rejected address. It keeps replicating and serving its connected clients. The alert is critical if the node rejects `pulsectl health` too.",
	Next:    "Look for a client that leaks connections with `pulsectl connections`, or raise the limit.",
	when:    []condition{{increase, "pulsemq_connections_refused_total", 1, ">", 0}},
	detail:  counted("%s rejected at a connection limit in the last minute"),
}

// CertificateExpired is the name of an alert that makes it unsafe to stop a node.
const CertificateExpired = "CertificateExpired"

// notMirrored exempts the groups of a standby, whose consumers run on the source cluster.
var notMirrored = condition{last, "pulsemq_group_mirrored_partitions", 0, unless, 0}

// Table lists all alerts. After a change, run make generate to update the rules and the manual.
var Table = []*Alert{down, {
	Name: "DiskFull", Severity: Act, Scope: Node, Page: "operations/retention.md",
	Summary: "The disk on node %s is full",
	Meaning: "free space is below storage.min-free, or the file system has run out of space or inodes. A single broker rejects producers, and a cluster does so only for partitions that lack a majority of running replicas with room",
	Check:   "Run `df -h` and `df -i` on the data directory. `pulsectl topic list --sizes` shows the topics and their sizes.",
	Next:    "Add disk space, or free inodes if `df -i` shows none left. If the node cannot use its bucket, fix that, and tiered topics shrink again. Trim a topic only if you no longer need its old messages and `pulsectl topic trim --dry-run` lists no unfinished jobs. Trimming deletes messages permanently.",
	when:    positive("pulsemq_storage_full"),
	cause: func(s *report.Status, node string) string {
		switch {
		case fmt.Sprint(s.Broker.Node) != node:
		case s.Remote.Problem != "":
			return "the node offloads nothing, because it cannot use the bucket: " + s.Remote.Problem
		case s.Remote.Mode == report.RemoteFenced:
			return "the node offloads nothing, because the cluster is fenced"
		}
		return ""
	},
}, {
	Name: "DiskFailing", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "The disk on node %s is failing",
	Meaning: "a write or fsync failed in the last hour",
	Check:   "Look for I/O errors in the broker's log and in the kernel log (`dmesg`).",
	Next:    "Check the kernel log with `dmesg`. If the disk is faulty, back up or replicate its data before you replace it.",
	when:    []condition{{increase, "pulsemq_storage_failures_total", 60, ">", 0}},
}, {
	Name: "DiskUnreadable", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "The disk on node %s is failing reads",
	Meaning: "stored messages cannot be read, so consumers, jobs and delayed messages wait unless another replica takes over",
	Check:   "The node logs `a disk read failed` with the file and the error. The node declares a bad sector's messages corrupt after 20 seconds. If 64 KiB or more are permanently unreadable, `pulsectl scrub start TOPIC` does that. The messages are then repaired from a replica, or skipped if there is none.",
	Next:    "Check the kernel log with `dmesg`, and fix the disk or volume. Work then resumes automatically.",
	when:    positive("pulsemq_disk_reads_failing"),
}, {
	Name: "Damage", Severity: Act, Scope: Topic, Page: "operations/recovery.md",
	Summary: "Topic %s has corrupt data",
	Meaning: "some stored messages cannot be read from the disk",
	Check:   "`pulsectl topic damage TOPIC` lists the affected offsets. Messages before and after them are still readable.",
	Next:    "List the affected offsets with `pulsectl topic damage %s`, and check the disk.",
	when:    positive("pulsemq_topic_damages"),
	detail:  counted("affected offset ranges: %s"),
}, {
	Name: "PartitionUnavailable", Severity: Act, Scope: Topic, Page: "operations/recovery.md",
	Summary: "Topic %s has unavailable partitions",
	Meaning: "the broker could not open a partition",
	Check:   "`pulsectl topic describe TOPIC` shows the topic's partitions. The node's log says why the partition could not be opened.",
	Next:    "Find the cause in the node's log and fix it. The broker retries after a disk error, but other causes need a restart.",
	when:    positive("pulsemq_topic_partitions_unavailable"),
}, {
	Name: "NoLeader", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "Partitions on node %s have no leader",
	Meaning: "some partitions assigned to this node have been unavailable for a minute",
	Check:   "`pulsectl cluster partitions --unhealthy` lists the partitions and their replicas. A partition needs a majority of its replicas to elect a leader.",
	Next:    "Find the nodes that are down with `pulsectl cluster nodes`, and start them.",
	when:    []condition{{lowest, "pulsemq_leaderless_partitions", 1, ">", 0}},
}, {
	Name: "ReplicaSetAside", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "Node %s holds acknowledged messages that the other nodes have lost",
	Meaning: "a replica on this node has messages that its leader lacks, so it has stopped replicating to preserve them",
	Check:   "Another node has lost fsynced data, for example because it was restored from a snapshot. This node's log has the partition ID and the first offset that the leader lacks.",
	Next:    "Stop the node, and save the messages with `pulsectl debug export`. Then run `pulsectl debug discard` and start the node.",
	when:    positive("pulsemq_set_aside_replicas"),
}, {
	Name: "DiskStalled", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "The disk of node %s is not completing reads or writes",
	Meaning: "a disk operation has hung for several seconds, so sends or fetches fail unless another replica takes over",
	Check:   "Look for I/O errors in the kernel log, and for a frozen or detached volume. A single broker raises this alert once an operation has waited for 10 seconds.",
	Next:    "Fix the volume, and work resumes automatically. In a cluster, you can instead stop the node and replace it.",
	when:    positive("pulsemq_disk_stalled_shards"),
}, {
	Name: "ShardStalled", Severity: Act, Scope: Node, Page: "operations/monitoring.md",
	Summary: "A shard on node %s is not responding",
	Meaning: "its partitions are not being served, and its metrics keep their last values",
	Check:   "Look for I/O errors in the kernel log, and for a lack of CPU or memory.",
	Next:    "If the machine is healthy, save `/debug/pprof/goroutine?debug=2`, restart the node and report the bug.",
	when:    []condition{{last, "pulsemq_shard_stalled_seconds", 0, ">", 10}},
}, {
	Name: "ReplicationStalled", Severity: Act, Scope: Node, Page: "operations/monitoring.md",
	Summary: "A replication thread on node %s is not responding",
	Meaning: "some of the node's partitions cannot replicate, even if the node appears to be up",
	Check:   "Look for a lack of CPU, and for another process on the thread's pinned CPU.",
	Next:    "If the machine is healthy, save `/debug/pprof/goroutine?debug=2`, restart the node and report the bug.",
	when:    []condition{{last, "pulsemq_replication_stalled_seconds", 0, ">", 10}},
}, {
	Name: "ClockSkew", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "The clock on node %s differs from the other nodes' clocks",
	Meaning: "the node's clock is off by more than cluster.clock-skew-max, so the node uses the other nodes' time and avoids becoming a partition leader. If no majority has agreed on the time since the nodes started, the alert fires on every node that sees a difference, and messages may expire late",
	Check:   "Compare the nodes' clocks, for example with `timedatectl`.",
	Next:    "Fix the node's time synchronization (NTP). No restart is needed.",
	when:    positive("pulsemq_clock_skew_seconds"),
}, {
	Name: CertificateExpired, Severity: Act, Scope: Node, Page: "operations/security.md",
	Summary: "A certificate on node %s has expired",
	Meaning: "new TLS connections that use the certificate fail, and the node cannot return after a restart",
	Check:   "The node logs the subject and the expiry date of the certificate that expires first. It can be the node's own certificate or a CA that issued it.",
	Next:    "Replace the certificate and key files, and don't stop any node until then. The broker reloads the files without a restart.",
	when:    positive("pulsemq_certificate_expired"),
}, {
	Name: GroupWithoutMembers, Severity: Act, Scope: Group, Page: "groups.md",
	Summary: "Group %s has no consumers",
	Meaning: "the group has had no consumers for a minute, and its oldest pending message is more than a minute old",
	Check:   "`pulsectl group describe GROUP` shows the group's consumers, and `pulsectl group lag GROUP` shows its lag. `pulsectl health` names the clients whose credentials were rejected in the last 10 minutes, which may be the group's consumers. Delete the group only if it will never be used again: a new queue group with the same name runs every retained job again. Groups of mirrored topics don't raise this alert.",
	Next:    "Start its consumers.",
	when: []condition{
		{lowest, "pulsemq_group_lag_records", 1, ">", 0},
		{last, "pulsemq_group_lag_seconds", 0, ">", 60},
		{highest, "pulsemq_group_size", 1, "==", 0},
		{last, "pulsemq_group_queue_ready_records", 0, shown, 0},
		{last, "pulsemq_group_queue_leased_records", 0, shown, 0},
		{last, "pulsemq_group_queue_delayed_records", 0, shown, 0},
		{last, "pulsemq_group_lag_records", 0, shown, 0},
		notMirrored},
	detail: func(v []float64) string {
		waiting := "lag is " + words.Count(v[6])
		if v[3]+v[4]+v[5] > 0 { // a queue group's lag includes finished jobs
			waiting = fmt.Sprintf("%s ready, %s in flight, %s retrying", words.Count(v[3]),
				words.Count(v[4]), words.Count(v[5]))
		}
		return waiting + ", and the oldest message is " + words.Seconds(v[1]) + " old"
	},
}, {
	Name: GroupStopped, Severity: Act, Scope: Group, Page: "groups.md",
	Summary: "Group %s has stopped after an error",
	Meaning: "the group has consumers, but its messages have waited for a minute without progress, and one of its consumers has not read their topic since it got an error",
	Check:   "`pulsectl health` names the client and its last error. A client that may not see a topic gets UNKNOWN_TOPIC or NOT_ALLOWED. Clients are identified by their name and host, so give each application its own client name.",
	Next:    "Fix the cause of the error, such as a missing permission. If the consumer doesn't resume, restart it.",
	when: []condition{
		{last, "pulsemq_group_stopped_seconds", 0, ">", 60},
		{last, "pulsemq_group_size", 0, ">", 0}},
	members: "pulsemq_group_client_info",
	detail:  func(v []float64) string { return "no progress for " + words.Seconds(v[0]) },
}, {
	Name: GroupFallsBehind, Severity: Act, Scope: Group, Page: "groups.md",
	Summary: "Group %s is falling behind",
	Meaning: "the group has consumers and is not paused or blocked, but it lags by more than a minute and its backlog has grown in the last 5 minutes",
	Check:   "`pulsectl top --group GROUP` shows the group's rate and lag. In a consumer group, consumers beyond the number of partitions stay idle. A topic that the group no longer reads also counts; see `pulsectl group leave --help`.",
	Next:    "Add consumers, or find out what is slowing them down. `pulsectl group lag %s` shows the lag by partition.",
	when: []condition{
		{last, "pulsemq_group_lag_seconds", 0, ">", 60},
		{delta, "pulsemq_group_backlog_records", 5, ">", 0},
		{lowest, "pulsemq_group_backlog_records", 1, ">", 0},
		{highest, "pulsemq_group_size", 1, ">", 0},
		{last, "pulsemq_group_queue_paused_partitions", 0, unless, 0},
		{last, "pulsemq_group_queue_breaker_open_partitions", 0, unless, 0},
		{last, "pulsemq_group_blocked_seconds", 0, unless, 60}},
	detail: func(v []float64) string {
		return words.Seconds(v[0]) + " behind, and the backlog grew by " + words.Count(math.Ceil(v[1])) +
			" in the last 5 min"
	},
}, {
	Name: "QueueBlocked", Severity: Act, Scope: Group, Page: "operations/queues.md",
	Summary: "Queue group %s has too many unfinished jobs",
	Meaning: "a partition has been at its limit of jobs in flight (queue.window.max) or of waiting jobs for a minute, so it delivers no new jobs",
	Check:   "`pulsectl queue describe GROUP` lists the oldest unfinished jobs. It shows whether each is held by a worker, waiting for a retry or waiting for the dead-letter topic.",
	Next:    "Find the stuck jobs with `pulsectl queue describe %s`. If they are in flight, fix their workers or raise queue.window.max. If they are waiting, fix the cause and run them with `pulsectl queue retry`. If they are dead, retry them with `pulsectl queue failed`.",
	when:    []condition{{lowest, "pulsemq_group_queue_windows_full", 1, ">", 0}},
}, {
	Name: "JobsAtRisk", Severity: Act, Scope: Group, Page: "operations/retention.md",
	Summary: "The unfinished jobs of queue group %s are close to a retention limit",
	Meaning: "the group's unfinished jobs have reached 75% of a retention limit (size or age), and at 100% they will be deleted or producers will be rejected",
	Check:   "`pulsectl queue list` shows the group's topics, workers and waiting jobs. `pulsectl topic describe TOPIC` shows the retention settings.",
	Next:    "Start or add workers, or raise the topic's retention. At the limit, the topic rejects new jobs, unless its retention.unfinished setting lets it delete old ones.",
	when:    positive("pulsemq_group_queue_at_risk_partitions"),
}, untilAcknowledged(Loss{
	Gauge:  "pulsemq_group_unacknowledged_deleted_jobs",
	Help:   "Unfinished jobs that were deleted since the alert JobsDeleted was last acknowledged.",
	signal: "increase(pulsemq_group_queue_trimmed_total[60m])",
}, Alert{
	Name: "JobsDeleted", Severity: Act, Scope: Group, Page: "operations/retention.md",
	Summary: "Unfinished jobs of queue group %s were deleted",
	Meaning: "retention or a trim deleted jobs that the group had not finished",
	Check:   "`pulsectl events` shows the topic, the partition and the number of jobs.",
	Next:    "Find the topic with `pulsectl events`, and send the jobs again if you can. Raise its retention, or set retention.unfinished=reject-producers.",
	detail:  counted("%s deleted by retention or a trim"),
}), {
	Name: "BreakerOpen", Severity: Act, Scope: Group, Page: "queues/limits.md",
	Summary: "The circuit breaker of queue group %s is open",
	Meaning: "too many deliveries failed, so the broker stopped delivering jobs",
	Check:   "Look for errors in the workers' logs. `pulsectl queue config GROUP` shows the circuit breaker's settings.",
	Next:    "Fix the cause of the failures. Deliveries resume automatically when a trial delivery succeeds.",
	when:    positive("pulsemq_group_queue_breaker_open_partitions"),
}, {
	Name: "TransactionStuck", Severity: Act, Scope: Node, Page: "operations/cluster.md",
	Summary: "A transaction on node %s is stuck",
	Meaning: "a transaction is unfinished a minute after its timeout, or its coordinator has been down for a minute, so consumers cannot read past its records",
	Check:   "`pulsectl transaction list` shows the oldest transactions and names any coordinator that is down, and `pulsectl transaction describe ID` shows the partitions that have yet to store the outcome. A transaction cannot finish while one of its partitions, or its coordinator in `__pulsemq.transactions`, has no leader or cannot write.",
	Next:    "Find its partitions with `pulsectl transaction list` and `describe`. Start any node that is down, and free space on any full disk. The transaction then finishes automatically.",
	when:    []condition{{last, "pulsemq_transaction_overdue_seconds", 0, ">", 60}},
	detail:  func(v []float64) string { return "overdue by " + words.Seconds(v[0]) },
}, untilAcknowledged(Loss{
	Gauge:  "pulsemq_unacknowledged_transaction_losses",
	Help:   "Transactions that may have been partly committed since the alert TransactionLoss was last acknowledged.",
	signal: "pulsemq_transaction_loss",
}, Alert{
	Name: "TransactionLoss", Severity: Act, Scope: Node, Page: "operations/recovery.md",
	Summary: "A transaction on node %s may be partly committed",
	Meaning: "the node found that corruption or `pulsectl cluster abandon` has removed log entries that a transaction needed",
	Check:   "Search the node's log for `partly committed` and `lost the outcome`. These lines name the transactional ID or the partition.",
	Next:    "Find the affected transactions in the node's log, and check their output. Restart any Kafka producer that was fenced.",
}), untilAcknowledged(Loss{
	Gauge:  "pulsemq_unacknowledged_scheduled_corruptions",
	Help:   "Times that scheduled messages were lost since the alert ScheduledDamage was last acknowledged.",
	signal: "increase(pulsemq_scheduled_damages_total[60m])",
}, Alert{
	Name: "ScheduledDamage", Severity: Act, Scope: Node, Page: "messages/delays.md",
	Summary: "Scheduled messages on node %s are corrupt",
	Meaning: "some scheduled messages could not be read and will not be delivered",
	Check:   "Look for I/O errors in the kernel log (`dmesg`). The node's log names the affected topic.",
	Next:    "Find the affected topic in the node's log, and check the disk.",
}), {
	Name: "RemoteFenced", Severity: Act, Scope: Cluster, Page: "operations/tiered-storage.md",
	Summary: "The cluster has stopped using its bucket",
	Meaning: "another cluster may need the same objects, so nothing is uploaded, offloaded or deleted",
	Check:   "`pulsectl remote status` shows the reason: this cluster runs on a copy of its disks, has been restored elsewhere, or has found another cluster with the same ID.",
	Next:    "Stop the cluster that you don't want to keep. If the one that you keep is fenced, run `pulsectl remote resume` on it to see what resuming would delete.",
	when:    positive("pulsemq_remote_fenced"),
}, {
	Name: "MirrorProblem", Severity: Act, Scope: Topic, Page: "operations/mirroring.md",
	Summary: "The mirror of topic %s needs attention",
	Meaning: "the copy is not following its source, is stale, or may differ from its source",
	Check:   "`pulsectl mirror status` shows the problem, and `pulsectl topic describe TOPIC` shows it in the settings mirror.problem and mirror.divergence. A problem that has no topic here, such as a topic that the mirror can't read, is recorded on the first mirrored topic. If both settings are empty, mirror.caught.up is older than mirror.max.lag.ms, so the mirror is not running or not keeping up.",
	Next:    "Read the settings mirror.problem and mirror.divergence with `pulsectl topic describe %s`, and fix the cause before you promote the topic. If both are empty, check that `pulsectl mirror run` is running and keeping up.",
	when:    positive("pulsemq_topic_mirror_problem_partitions"),
}, {
	Name: "RemotePartitionFenced", Severity: Act, Scope: Topic, Page: "operations/tiered-storage.md",
	Summary: "Topic %s has stopped uploading",
	Meaning: "the bucket has a restore point that is ahead of a partition's log, so the partition uploads and deletes nothing",
	Check:   "`pulsectl remote status TOPIC` shows the fenced partitions. The usual cause is an unclean election, or a broker that was started from an old copy of its disk.",
	Next:    "The bucket may hold records that the topic has lost. Run `pulsectl remote resume %s` to see how to save them and continue.",
	when:    positive("pulsemq_topic_remote_fenced_partitions"),
}, {
	Name: "RemoteObjectsMissing", Severity: Act, Scope: Topic, Page: "operations/tiered-storage.md",
	Summary: "Objects of topic %s are missing from the bucket",
	Meaning: "objects in the bucket were deleted or are corrupt, so consumers that reach their offsets get an error. A replica that still has those messages uploads them again",
	Check:   "`pulsectl remote status TOPIC` shows the first missing key. Look for a lifecycle rule or a cleanup job on the bucket. If no copy exists, consumers must skip those offsets. A trim does that, but also deletes all earlier messages and jobs.",
	Next:    "Put the objects back, for example from the bucket's versions. Then run `pulsectl remote verify %s`.",
	when:    positive("pulsemq_topic_remote_missing_objects"),
	detail:  counted("missing objects: %s"),
}, {
	Name: "RemoteReadsFailing", Severity: Act, Scope: Node, Page: "operations/tiered-storage.md",
	Summary: "Node %s cannot read offloaded messages",
	Meaning: "in the last 5 minutes, a consumer got STORAGE_ERROR because an object is missing, unusable or denied",
	Check:   "`pulsectl events` shows the object's key and the error. The consumer's error names the topic.",
	Next:    "Read the error with `pulsectl events`. Check the credentials' permission to read, and look for missing objects with `pulsectl remote verify`.",
	when:    []condition{{increase, "pulsemq_remote_read_failures_total", 5, ">", 0}},
}, untilAcknowledged(Loss{
	Gauge:  "pulsemq_unacknowledged_remote_corruptions",
	Help:   "Corrupt downloads from the bucket since the alert RemoteCorruption was last acknowledged.",
	signal: "increase(pulsemq_remote_corrupt_blocks_total[60m])",
}, Alert{
	Name: "RemoteCorruption", Severity: Act, Scope: Node, Page: "operations/tiered-storage.md",
	Summary: "Node %s has downloaded corrupt messages",
	Meaning: "messages from the bucket failed their checksums in two downloads, so consumers got CORRUPT_RECORD",
	Check:   "`pulsectl events` shows the object's key and the first corrupt offset.",
	Next:    "Find the object with `pulsectl events`, and put an earlier version of it back if the bucket has one.",
}), {
	Name: "BucketUnavailable", Severity: Act, Scope: Node, Page: "operations/tiered-storage.md",
	Summary: "Node %s cannot use the bucket",
	Meaning: "the node's checks of the bucket have failed for a minute, so its disk fills up and reads of offloaded messages may stall",
	Check:   "`pulsectl remote status` shows the error. On the node's machine, `pulsemq remote check` tests the address, the credentials and the permissions.",
	Next:    "Fix the bucket, the network or the node's remote.* settings. Uploads then continue automatically.",
	when:    []condition{{lowest, "pulsemq_remote_unavailable", 1, ">", 0}},
	detail:  func([]float64) string { return "its checks have failed for a minute" },
	cause: func(s *report.Status, node string) string {
		if fmt.Sprint(s.Broker.Node) != node {
			return ""
		}
		return s.Remote.Problem
	},
}, {
	Name: "InternalError", Severity: Act, Scope: Node, Page: "operations/monitoring.md",
	Summary: "Node %s had an internal error",
	Meaning: "a client got an INTERNAL error in the last hour, which indicates a bug in the broker",
	Check:   "`pulsectl events` shows the brokers' recent log messages.",
	Next:    "Report the bug, and include the node's log.",
	when:    []condition{{increase, `pulsemq_request_failures_total{code="INTERNAL"}`, 60, ">", 0}},
}, connectionLimit, {
	Name: "NodeSlow", Severity: Watch, Scope: Node, Page: "operations/cluster.md",
	Summary: "Node %s is slow",
	Meaning: "the node's CPU, disk or network has been much slower than that of the other nodes",
	Check:   "`pulsectl health` and the metric `pulsemq_node_slow_seconds` name the cause. `pulsectl cluster nodes` shows whether the node still leads partitions.",
	Next:    "Fix the cause on the node's machine. Unless cluster.demote-slow-nodes is off, its leaders move to other nodes, and return after it has recovered.",
	when: []condition{
		{last, "pulsemq_node_slow", 0, ">", 0},
		{last, `pulsemq_node_slow_seconds{cause="cpu"}`, 0, shown, 0},
		{last, `pulsemq_node_slow_seconds{cause="writes"}`, 0, shown, 0},
		{last, `pulsemq_node_slow_seconds{cause="reads"}`, 0, shown, 0},
		{last, `pulsemq_node_slow_seconds{cause="network"}`, 0, shown, 0},
		{last, `pulsemq_node_slow_seconds{cause="bandwidth"}`, 0, shown, 0}},
	detail: func(v []float64) string {
		for i, cause := range []string{"requests wait %s for the CPU", "disk writes take %s", "disk reads take %s",
			"a network round trip takes %s", "replication waits %s for network bandwidth"} {
			if v[1+i] > 0 {
				return fmt.Sprintf(cause, words.Seconds(v[1+i])) + ", much longer than on the other nodes"
			}
		}
		return "it is much slower than the other nodes"
	},
}, {
	Name: "FailureTimeoutRaised", Severity: Watch, Scope: Node, Page: "operations/cluster.md",
	Summary: "Node %s has raised its failure timeout",
	Meaning: "another node has repeatedly been silent for longer than cluster.failure-timeout and then continued, so a failover now takes longer",
	Check:   "`pulsectl health`, the metric `pulsemq_failure_unsteady_node` and the node's log name the other node. Check that node for CPU throttling, swapping, pauses of its virtual machine, or packet loss.",
	Next:    "Fix the cause of the pauses, or raise cluster.failure-timeout. The timeout returns to normal after 10 minutes without them.",
	when: []condition{
		{last, "pulsemq_failure_unsteady_nodes", 0, ">", 0},
		{last, "pulsemq_failure_timeout_seconds", 0, shown, 0},
		{last, "pulsemq_failure_unsteady_node", 0, shown, 0}},
	detail: func(v []float64) string {
		silent := "another node has repeatedly been silent" // a node of an older release doesn't say which
		if v[2] > 0 && v[0] > 1 {
			silent = fmt.Sprintf("%.0f nodes have repeatedly been silent, including node %.0f (or this node's own network is at fault)", v[0], v[2])
		} else if v[2] > 0 {
			silent = fmt.Sprintf("node %.0f has repeatedly been silent", v[2])
		}
		return fmt.Sprintf("%s, so this node waits up to %s before a failover", silent, words.Seconds(v[1]))
	},
}, {
	Name: "LinkCut", Severity: Watch, Scope: Node, Page: "operations/cluster.md",
	Summary: "Node %s cannot reach another node",
	Meaning: "two nodes are up but cannot reach each other, so neither can replicate the other's partitions",
	Check:   "`pulsectl cluster health` and the node's log name the other node.",
	Next:    "Check the firewalls, routes and MTU between the two nodes' cluster.advertised addresses, in both directions. Don't stop any node until the link works again.",
	when: []condition{
		{last, "pulsemq_cut_links", 0, ">", 0},
		{last, "pulsemq_cut_link_node", 0, shown, 0}},
	detail: func(v []float64) string {
		if v[0] > 1 {
			return fmt.Sprintf("its links to %.0f running nodes are cut, including node %.0f", v[0], v[1])
		}
		return fmt.Sprintf("node %.0f is up, but the link to it is cut", v[1])
	},
}, {
	Name: "UnderReplicated", Severity: Watch, Scope: Node, Page: "operations/cluster.md",
	Summary: "Partitions on node %s are under-replicated",
	Meaning: "a replica has been out of sync or missing for a minute",
	Check:   "`pulsectl cluster health` shows whether a node is down, a link between nodes is cut, or a new replica is waiting for room. Otherwise, check the follower's disk and network.",
	Next:    "List the partitions with `pulsectl cluster partitions --unhealthy`, and start any node that is down or repair any link that is cut. Don't restart other nodes until the replicas catch up.",
	when:    []condition{{lowest, "pulsemq_under_replicated_partitions", 1, ">", 0}},
}, {
	Name: "TopicWithoutFailover", Severity: Watch, Scope: Topic, Page: "operations/cluster.md",
	Summary: "Topic %s cannot survive a node failure",
	Meaning: "the topic has fewer than 3 replicas, so a partition is unavailable while one of its nodes is down",
	Check:   "`pulsectl topic list` shows each topic's replication factor. If running without failover is intentional, set replication.factor=1 on the nodes, which turns this alert off.",
	Next:    "Add replicas with `pulsectl topic alter %s --replicas 3`.",
	when:    positive("pulsemq_topic_partitions_without_failover"),
}, {
	Name: "RestorePointLate", Severity: Watch, Scope: Topic, Page: "operations/tiered-storage.md",
	Summary: "The restore point of topic %s is late",
	Meaning: "a partition has changes that no restore point has covered for three times remote.restore.point.ms, so a restore would lose more than planned",
	Check:   "`pulsectl remote status TOPIC` shows the partitions, and names the failed request or the open transaction that delays them. If it names neither, uploads are slower than the producers.",
	Next:    "Find the cause with `pulsectl remote status %s`. Fix the bucket, end the transaction, or give uploads more bandwidth.",
	when:    positive("pulsemq_topic_remote_overdue_seconds"),
	detail:  func(v []float64) string { return "unprotected for " + words.Seconds(v[0]) },
	cause: func(s *report.Status, topic string) string {
		if id := s.Blockers[topic]; id != "" {
			return fmt.Sprintf("the open transaction %s blocks it", Quote(id))
		}
		return ""
	},
}, {
	Name: "TopicMissing", Severity: Watch, Scope: Topic, Page: "kafka.md",
	Summary: "A Kafka client is waiting for topic %s",
	Meaning: "the topic does not exist, and topics.auto-create is off",
	Check:   "`pulsectl events` shows the client's name and address. The alert ends when the topic is created, or 6 minutes after the last request for it.",
	Next:    "Create it with `pulsectl topic create %s`, or set topics.auto-create=true.",
	when:    positive("pulsemq_topic_missing"),
}, {
	Name: "DiskFillsUp", Severity: Watch, Scope: Node, Page: "operations/retention.md",
	Summary: "The disk on node %s will be full within 4 hours",
	Meaning: "free space will run out if it keeps falling as it did in the last 30 minutes",
	Check:   "`pulsectl top` shows the topics, their sizes and their write rates. A tiered topic also grows on disk while it cannot upload; see `pulsectl remote status`.",
	Next:    "Add disk space, or find the largest topics with `pulsectl topic list --sizes`. Shorten retention only for topics that are neither queues nor dead-letter topics, because it also deletes messages that have not been consumed.",
	when:    []condition{{forecast, "pulsemq_disk_free_bytes", 30, "<", 0}},
}, {
	Name: "DeadLetters", Severity: Watch, Scope: Topic, Page: "operations/queues.md",
	Summary: "Dead-letter topic %s has new messages",
	Meaning: "jobs were dead-lettered in the last 10 minutes",
	Check:   "`pulsectl dlq list` shows the dead-letter topics. Each dead-lettered message records its source and why it failed.",
	Next:    "See why they failed with `pulsectl dlq peek %s --from @-15m`. Fix the cause, then preview a retry with `pulsectl queue failed GROUP --all --retry`.",
	when:    []condition{{increase, "pulsemq_topic_dead_letters_total", 10, ">", 0}},
	detail:  counted("%s in the last 10 min"),
	others:  "Find the topic with `pulsectl dlq list`. Fix the cause of the failures, then retry the jobs with `pulsectl queue failed`.",
}, {
	Name: "JobsFailing", Severity: Watch, Scope: Group, Page: "operations/queues.md",
	Summary: "Every job of queue group %s is failing",
	Meaning: "more than 10 attempts failed in the last 5 minutes, and no job was acked",
	Check:   "`pulsectl queue retries GROUP` lists the jobs that are waiting for a retry, with their last errors.",
	Next:    "See the errors with `pulsectl queue retries %s`. To keep the jobs from using up their attempts, pause the group until you have fixed the cause.",
	when: []condition{
		{increase, "pulsemq_group_queue_failed_total", 5, ">", 10},
		{increase, "pulsemq_group_queue_acked_total", 5, unless, 0}},
	detail: counted("%s failed attempts and no acks in the last 5 min"),
}, {
	Name: "DeadRecords", Severity: Watch, Scope: Group, Page: "queues/failed-jobs.md",
	Summary: "Queue group %s has permanently failed jobs",
	Meaning: "jobs failed permanently and are not in a dead-letter topic",
	Check:   "`pulsectl queue failed GROUP` lists the jobs with their errors and payloads. They are kept beyond retention.ms, and use disk space until you retry or discard them. Set dead.letter.topic on the topic or the group to move future failures out of the way.",
	Next:    "See why they failed with `pulsectl queue failed %s`. Fix the cause, then preview a retry with `pulsectl queue failed %s --all --retry`.",
	when:    positive("pulsemq_group_queue_dead_records"),
	detail:  counted("%s not in a dead-letter topic"),
}, {
	Name: GroupNotReading, Severity: Watch, Scope: Group, Page: "groups.md",
	Summary: "The consumers of group %s are not reading",
	Meaning: "the group has consumers and waiting messages, but nobody is asking for them. A queue group raises this alert after a minute, and a consumer group after 5 minutes without a commit or any reader on its partitions",
	Check:   "`pulsectl health` names a consumer and its last error, if it got one. In a consumer group, the application may also have paused every partition, or spent 5 minutes on one batch. Paused queues and busy workers don't raise this alert.",
	Next:    "List the consumers with `pulsectl group members %s`. Check their logs, and restart those that are stuck.",
	when: []condition{
		stalled,
		{lowest, "pulsemq_group_size", 1, ">", 0},
		{last, "pulsemq_group_active_partitions", 0, unless, 0}},
	detail: func(v []float64) string { return "no progress for " + words.Seconds(v[0]) },
}, {
	Name: "GroupSkipsTopics", Severity: Watch, Scope: Node, Page: "groups.md",
	Summary: "A group on node %s is not reading all of its topics",
	Meaning: "a group that this node coordinates has reached its size limit, so new topics or partitions are not assigned to its consumers",
	Check:   "`pulsectl group describe GROUP` lists the topics that a group reads. Look at the groups that subscribe with a pattern, and at the alert MemoryFull.",
	Next:    "Split the group's topics among several groups, or narrow its subscription.",
	when:    []condition{{lowest, "pulsemq_group_topics_left_out", 1, ">", 0}},
}, {
	Name: "GroupAtLimit", Severity: Watch, Scope: Group, Page: "groups.md",
	Summary: "Group %s has reached a limit",
	Meaning: "the group had no room for a consumer, a longer subscription or new assignments in the last 5 minutes",
	Check:   "`pulsectl health` and the coordinator's log name the limit. The current consumers keep their partitions, but other partitions may have no consumer. `pulsectl group lag GROUP` shows those.",
	Next:    "Depending on the limit, split the group, finalize the upgrade, delete unused consumer groups or raise memory.limit. Then restart the consumers that were rejected or are missing topics.",
	when:    positive("pulsemq_group_limit_reached"),
	detail:  func(v []float64) string { return core.GroupLimit(v[0]).String() },
}, {
	Name: "GroupSettingsLimit", Severity: Watch, Scope: Cluster, Page: "limits.md",
	Summary: "The cluster is running out of room for queue group settings",
	Meaning: "at least 1,600 queue groups have their own settings or are paused, and only 2,000 can have settings",
	Check:   "Settings are kept when their group is deleted. `pulsectl queue config` lists all of them, and `pulsectl queue list` shows the groups that exist.",
	Next:    "List the settings with `pulsectl queue config`. Remove those of groups that will not return with `pulsectl queue alter GROUP --unset KEY`.",
	when:    positive("pulsemq_queue_settings_near_limit"),
}, {
	Name: "GroupBlocked", Severity: Watch, Scope: Group, Page: "concepts/transactions.md",
	Summary: "Group %s is blocked by a transaction",
	Meaning: "an open transaction has kept messages from the group for more than a minute",
	Check:   "`pulsectl group lag GROUP` shows the blocked partitions, and `pulsectl transaction list --topic TOPIC` shows the transaction and its client. A Flink job keeps a transaction open from one checkpoint to the next. Aborting a transaction unblocks the group, but discards its messages.",
	Next:    "Find the transaction with `pulsectl transaction list`. Fix its client, so that it can commit.",
	when:    []condition{{last, "pulsemq_group_blocked_seconds", 0, ">", 60}},
	detail:  func(v []float64) string { return "blocked for " + words.Seconds(v[0]) },
}, {
	Name: "QueueHoldsData", Severity: Watch, Scope: Group, Page: "operations/retention.md",
	Summary: "Queue group %s is keeping old messages on disk",
	Meaning: "the group has no workers on a topic, so its unfinished jobs there are being kept past retention.ms",
	Check:   "`pulsectl queue list` shows the group's topics and waiting jobs. The topics keep growing until the jobs are finished. If they must never run, `pulsectl queue purge GROUP` shows what a purge would drop permanently.",
	Next:    "Start its workers. Retention frees the space once they have finished the jobs.",
	when:    []condition{{lowest, "pulsemq_group_queue_abandoned_partitions", 1, ">", 0}, notMirrored},
}, {
	Name: "RetriesUseUpDisk", Severity: Watch, Scope: Group, Page: "operations/retention.md",
	Summary: "The retries of queue group %s are using up disk space",
	Meaning: "the group's unfinished jobs keep more than twice retention.bytes of attempts and commits on disk",
	Check:   "`pulsectl queue describe GROUP` shows the unfinished jobs. The topic keeps growing until the oldest ones are finished.",
	Next:    "Start or fix the group's workers. Until then, a longer backoff or `pulsectl queue pause GROUP` slows the growth.",
	when:    positive("pulsemq_group_queue_oversized_partitions"),
}, {
	Name: "QueueWithoutGroup", Severity: Watch, Scope: Topic, Page: "concepts/queue-is-a-log.md",
	Summary: "Queue %s has jobs but no queue group",
	Meaning: "no queue group has started on the topic for 5 minutes, so its jobs are not running and retention deletes none of them",
	Check:   "`pulsectl topic describe TOPIC` shows the topic's size and retention.unfinished=reject-producers. That setting is the only protection for jobs that have no group, so change it only if the topic is not a queue.",
	Next:    "Start a worker.",
	when:    []condition{{lowest, "pulsemq_topic_partitions_without_queue_group", 5, ">", 0}},
}, {
	Name: "QueuePaused", Severity: Watch, Scope: Group, Page: "queues/limits.md",
	Summary: "Queue group %s is paused",
	Meaning: "workers receive no jobs until the group is resumed",
	Check:   "`pulsectl events` shows recent changes and who made them.",
	Next:    "When it is safe to continue, run `pulsectl queue resume %s`.",
	when:    positive("pulsemq_group_queue_paused_partitions"),
}, {
	Name: "ScheduledLate", Severity: Watch, Scope: Topic, Page: "messages/delays.md",
	Summary: "Scheduled messages for topic %s are late",
	Meaning: "a scheduled message is more than a minute overdue",
	Check:   "`pulsectl scheduled describe TOPIC` shows the pending messages.",
	Next:    "Check for a full disk or a partition without a leader: `pulsectl health` reports both.",
	when:    []condition{{last, "pulsemq_scheduled_late_seconds", 0, ">", 60}},
	detail:  func(v []float64) string { return "overdue by " + words.Seconds(v[0]) },
}, {
	Name: "ScheduleUnauthorized", Severity: Watch, Scope: Topic, Page: "messages/cron.md",
	Summary: "The creator of a cron schedule on topic %s has lost access",
	Meaning: "the principal that set a schedule was deleted or disabled, or no longer has the produce permission on the topic",
	Check:   "`pulsectl health` names the first such schedule and its creator. Its runs are skipped, unless security.stop-unauthorized-schedules is off.",
	Next:    "Review the schedules with `pulsectl cron list %s`. To keep one, set it again as a user that has access. Otherwise, remove it with `pulsectl cron delete`.",
	when:    positive("pulsemq_schedules_unauthorized"),
	detail:  counted("%s affected"),
	cause: func(s *report.Status, topic string) string {
		if schedule, ok := s.Unauthorized[topic]; ok {
			return fmt.Sprintf("schedule %s was set by %s", Quote(schedule.Name), Quote(schedule.Creator))
		}
		return ""
	},
}, {
	Name: "MemoryFull", Severity: Watch, Scope: Node, Page: "operations/sizing.md",
	Summary: "Node %s has reached its memory limit",
	Meaning: "the node has no memory for more partitions, producers, transactions, groups, message IDs or unfinished jobs, or rejected some in the last 5 minutes",
	Check:   "The metric `pulsemq_state_memory_bytes` shows what uses the memory. The error text that clients receive says what was rejected.",
	Next:    "Raise memory.limit, or delete empty topics and unused consumer groups. Look for a client that keeps creating producers, groups or transactional IDs.",
	when:    positive("pulsemq_state_memory_full"),
}, {
	Name: "Overloaded", Severity: Watch, Scope: Node, Page: "operations/sizing.md",
	Summary: "Node %s is overloaded",
	Meaning: "clients got OVERLOADED errors in the last 5 minutes",
	Check:   "`pulsectl top` shows the load on each node. The error text that clients receive names the limit that they reached.",
	Next:    "Find out whether disk, CPU or memory is the bottleneck. Then add capacity or reduce the load.",
	when:    []condition{overloaded},
	detail:  counted("%s rejected with OVERLOADED in the last 5 min"),
	cause:   unsentResponses,
}, shardSaturated, {
	Name: "CertificateExpires", Severity: Watch, Scope: Node, Page: "operations/security.md",
	Summary: "A certificate on node %s expires soon",
	Meaning: "the node's certificate or a CA certificate has less than 7 days left (for a short-lived certificate, less than a quarter of its lifetime)",
	Check:   "The node logs the subject and the expiry date of the certificate that expires first.",
	Next:    "Replace the certificate and key files, and remove CAs that you no longer use. The broker reloads the files without a restart.",
	when:    positive("pulsemq_certificate_expiring"),
}, {
	Name: "IssuerKeysUnavailable", Severity: Watch, Scope: Node, Page: "operations/security.md",
	Summary: "Node %s cannot load the token issuer's signing keys",
	Meaning: "clients cannot authenticate with tokens signed by a new key, and cached keys expire after 24 hours",
	Check:   "The node logs `cannot fetch the signing keys of oidc.issuer` with the cause.",
	Next:    "Check that the issuer is running and that the node can reach it. If the issuer doesn't allow anonymous requests, set oidc.keys-file.",
	when:    positive("pulsemq_oidc_keys_failing"),
}, {
	Name: "Unprotected", Severity: Watch, Scope: Node, Page: "operations/security.md",
	Summary: "Node %s is not secured",
	Meaning: "the node is reachable over the network without TLS, or TLS or authentication is still optional",
	Check:   "At startup, the node logs a warning for each protection that is missing.",
	Next:    "Require TLS and authentication. If running without TLS is intentional, set network.plaintext=true.",
	when:    positive("pulsemq_unprotected"),
}, {
	Name: "ClockJumped", Severity: Watch, Scope: Node, Page: "operations/retention.md",
	Summary: "The clock on node %s has jumped",
	Meaning: "the system clock changed by more than storage.clock-jump-max",
	Check:   "Compare the node's clock with another machine's, for example with `timedatectl`.",
	Next:    "Check the node's time synchronization (NTP).",
	when:    positive("pulsemq_clock_jumped"),
}, {
	Name: "UringRefused", Severity: Watch, Scope: Node, Page: "operations/deploying.md",
	Summary: "Node %s cannot use io_uring",
	Meaning: "the broker is using worker threads for disk I/O, which takes more CPU time",
	Check:   "The node's startup log says why io_uring is unavailable.",
	Next:    "In a container, use PulseMQ's seccomp profile. Otherwise, check the sysctl kernel.io_uring_disabled.",
	when:    positive("pulsemq_disk_io_uring_refused"),
}, {
	Name: "ScrubLate", Severity: Watch, Scope: Node, Page: "operations/recovery.md",
	Summary: "The scrubber on node %s is behind schedule",
	Meaning: "some stored data has gone more than two scrub intervals (storage.scrub-interval) without a corruption check",
	Check:   "`pulsectl scrub status` shows the scrubber's progress.",
	Next:    "Raise storage.scrub-rate.",
	when:    positive("pulsemq_scrub_late"),
}, {
	Name: "UpgradeNotFinal", Severity: Watch, Scope: Node, Page: "operations/upgrading.md",
	Summary: "The upgrade of node %s is not finalized",
	Meaning: "new features are off, and you can still roll back to the previous release",
	Check:   "`pulsectl upgrade status` shows the finalized feature level and what each node supports.",
	Next:    "When you are sure that you won't roll back, run `pulsectl upgrade finalize` and follow its instructions. Finalizing cannot be undone.",
	when:    positive("pulsemq_feature_levels_ahead"),
}}

func positive(metric string) []condition { return []condition{{last, metric, 0, ">", 0}} }

func counted(format string) func([]float64) string {
	return func(v []float64) string { return fmt.Sprintf(format, words.Count(math.Round(v[0]))) }
}
