package admin

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard"
)

// ShardSource provides snapshots of one shard. The admin port's goroutines call it, and it must not
// block the shard's thread. It returns the latest published snapshot (nil before the first) and
// requests a new one. Published snapshots are immutable.
type ShardSource interface {
	ShardSample() *ShardSample
}

// ShardSample is a snapshot of one shard, including its disk I/O mode.
type ShardSample struct {
	*shard.Snapshot
	Uring        bool `metric:"pulsemq_disk_io_uring 1 if disk I/O uses io_uring, 0 if it uses worker threads."`
	UringRefused bool `metric:"pulsemq_disk_io_uring_refused 1 if the broker tried to use io_uring and the kernel refused."`
	ScrubLate    bool `metric:"pulsemq_scrub_late 1 if some stored data has not been scrubbed in more than twice storage.scrub-interval."`
}

// NodeSample is a snapshot of the process.
type NodeSample struct {
	MemoryLimitBytes   int64      `metric:"pulsemq_memory_limit_bytes Memory that the broker may use (memory.limit)."`
	ArenaReservedBytes int64      `metric:"pulsemq_arena_reserved_bytes Memory budget for message payloads."`
	ArenaInUseBytes    int64      `metric:"pulsemq_arena_in_use_bytes Memory in use for message payloads."`
	ArenaTouchedBytes  int64      `metric:"pulsemq_arena_touched_bytes Payload memory that has been used at least once and may be resident."`
	Level              core.Level `metric:"pulsemq_feature_level The finalized feature level."`
	LevelsAhead        core.Level `metric:"pulsemq_feature_levels_ahead Feature levels that this build supports but that have not been finalized."`
	DiskTotalBytes     int64      `metric:"pulsemq_disk_total_bytes Size of the data directory's file system."`
	DiskFreeBytes      int64      `metric:"pulsemq_disk_free_bytes Free space on the data directory's file system."`

	LogDropped uint64 `metric:"pulsemq_log_dropped_total Log lines that were dropped because standard error was blocked, too slow or failing."`

	QueueSettingsNearLimit bool `metric:"pulsemq_queue_settings_near_limit 1 if at least 1,600 queue groups have their own settings or are paused, including deleted groups."`

	ReplicationNanos int64 `metric:"pulsemq_replication_busy_seconds_total Time that the busiest replication thread spent working. 0 on a standalone broker."`

	ShardStalledNanos       int64 `metric:"pulsemq_shard_stalled_seconds Longest time since a shard was last responsive. Up to 1 is normal. A stalled shard's other metrics keep their last values."`
	ShardBalancing          bool  `metric:"pulsemq_shard_balancing 1 if the node may move partitions between its shards. See broker.balance-shards and pulsectl cluster balance-shards."`
	ReplicationStalledNanos int64 `metric:"pulsemq_replication_stalled_seconds Longest time since a replication thread was last responsive. 0 on a standalone broker."`
}

// QueueSettingsNearLimit reports whether queue groups use 80% of the room for their settings.
func QueueSettingsNearLimit(view core.View) bool {
	groups := 0
	view.QueueGroups(func(*core.QueueGroup) bool {
		groups++
		return true
	})
	return groups >= core.QueueGroupsConfiguredMax/5*4
}

// SecuritySample holds the security counters that are kept outside the reactors.
type SecuritySample struct {
	PlaintextConnections int    `metric:"pulsemq_tls_plaintext_connections Client connections without TLS on listeners where TLS is optional."`
	HandshakeFailures    uint64 `metric:"pulsemq_tls_handshake_failures_total Failed TLS handshakes with clients."`
	ReloadFailures       uint64 `metric:"pulsemq_certificate_reload_failures_total Failed reloads of the TLS files. The previous certificates stay in use."`
	CertificateLeft      int64  `metric:"pulsemq_certificate_expires_seconds Time until the next certificate expires, counting intermediate and trusted CAs too. 0 without TLS."`
	Expiring             bool   `metric:"pulsemq_certificate_expiring 1 if a certificate has less than 7 days left. For a short-lived certificate, the threshold is a quarter of its lifetime."`
	Expired              bool   `metric:"pulsemq_certificate_expired 1 if one of the node's own certificates, or a CA that issued it, has expired."`
	KeysFailing          bool   `metric:"pulsemq_oidc_keys_failing 1 if the latest attempt to load the signing keys of oidc.issuer failed."`
	AuditDropped         uint64 `metric:"pulsemq_audit_dropped_total Events that could not be written to the audit log."`
	Unprotected          int    `metric:"pulsemq_unprotected Missing protections (TLS, authentication) on a broker that is reachable over the network. Those that you turned off explicitly do not count."`
}
