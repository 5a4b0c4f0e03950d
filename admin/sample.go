package admin

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard"
)

// ShardSource hands over pictures of one shard. It is called by the admin port's
// goroutines and must not make the shard's thread wait: it returns the newest
// picture that the shard has left, nil before the first, and asks for a newer
// one. A picture is never changed after it was handed over.
type ShardSource interface {
	ShardSample() *ShardSample
}

// ShardSample is a picture of one shard, and how it reaches its disk.
type ShardSample struct {
	*shard.Snapshot
	Uring        bool `metric:"pulsemq_disk_io_uring 1 with io_uring, 0 with worker threads and ordinary system calls."`
	UringRefused bool `metric:"pulsemq_disk_io_uring_refused 1 when io_uring was wanted and Linux refuses it."`
	ScrubLate    bool `metric:"pulsemq_scrub_late 1 while stored records have not been read again for twice storage.scrub-interval."`
}

// NodeSource tells about the process and its machine.
type NodeSource interface {
	NodeSample() NodeSample
}

// NodeSample is a picture of the process.
type NodeSample struct {
	MemoryLimitBytes   int64      `metric:"pulsemq_memory_limit_bytes Memory that the broker may use (memory.limit)."`
	ArenaReservedBytes int64      `metric:"pulsemq_arena_reserved_bytes Budget of the arenas for payload."`
	ArenaInUseBytes    int64      `metric:"pulsemq_arena_in_use_bytes Payload memory that is in use."`
	ArenaTouchedBytes  int64      `metric:"pulsemq_arena_touched_bytes Payload memory that may be resident."`
	Level              core.Level `metric:"pulsemq_feature_level The feature level that is finalized."`
	LevelsAhead        core.Level `metric:"pulsemq_feature_levels_ahead Feature levels that this build has and that are not finalized."`
	DiskTotalBytes     int64      `metric:"pulsemq_disk_total_bytes Size of the data folder's file system."`
	DiskFreeBytes      int64      `metric:"pulsemq_disk_free_bytes Free bytes of the data folder's file system."`
}

// SecuritySample is what is counted outside of the reactors.
type SecuritySample struct {
	HandshakeFailures uint64 `metric:"pulsemq_tls_handshake_failures_total TLS handshakes of clients that failed."`
	ReloadFailures    uint64 `metric:"pulsemq_certificate_reload_failures_total Times that the files of TLS were unusable; those before stay in use."`
	CertificateLeft   int64  `metric:"pulsemq_certificate_expires_seconds Time until the first of the broker's certificates expires; 0 without TLS."`
	AuditDropped      uint64 `metric:"pulsemq_audit_dropped_total Events that are missing in the audit log."`
	Unprotected       int    `metric:"pulsemq_unprotected Protections (TLS, logins) that a broker which others can reach neither has nor has declined."`
}
