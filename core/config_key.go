package core

import (
	"math"
	"slices"
	"strings"
	"time"
)

// EnvPrefix is the prefix of the environment variables that set configuration keys.
const EnvPrefix = "PULSEMQ_"

// OffsetsRetentionAuto is the least time for which offsets.retention=auto keeps an unused offset.
const OffsetsRetentionAuto = 7 * Day

// Key declares one broker setting, with everything needed to parse, validate and print it, and to
// generate docs/CONFIG.md.
type Key struct {
	Name    string
	Default string // as an operator would spell it
	Domain
	Doc   string
	field func(*Config) any
}

// Env is the key's environment variable: network.port is PULSEMQ_NETWORK_PORT.
func (k Key) Env() string {
	return EnvPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(k.Name))
}

const (
	// memoryLimitMin is the minimum memory for the slabs, tail cache and Go heap of one shard and
	// one reactor.
	memoryLimitMin = 128 * MiB

	// memoryPerThreadMin is what each further shard or reactor adds to that.
	memoryPerThreadMin = 32 * MiB

	tailCacheMin = 8 * MiB

	// tailCacheShare is the part of memory.limit that the tail cache can have at no cost to other
	// budgets, and tailCacheShareMax is the most that it can have.
	tailCacheShare    = 16
	tailCacheShareMax = 3

	// partitionMaxShare sets the default memory limit of a partition. A shard lets batches and
	// responses use a quarter of its share of memory.limit, and one partition gets 1/8 of that.
	partitionMaxShare = 32
	partitionMaxMin   = 2 * MiB

	// segmentRoomBytes is the space that a segment needs in addition to the largest batch: its
	// header, the write mark, frame headers and padding to the disk block size.
	segmentRoomBytes = 16 * KiB

	// journalFilesMin allows for the active file, the next file, a file that is being emptied, and
	// a reserve that keeps trimming and deleting possible on a full disk.
	journalFilesMin = 4

	tenYears = 3650 * Day
)

// The domains that a broker key and a topic key share.
var (
	flushTimeDomain      = durationRange(time.Millisecond, time.Hour)
	flushBytesDomain     = sizeRange(4*KiB, GiB)
	retentionTimeDomain  = orUnlimited(durationRange(time.Second, tenYears))
	retentionBytesDomain = orUnlimited(sizeRange(MiB, 1024*TiB))
	segmentBytesDomain   = sizeRange(MiB, 16*GiB)
	segmentTimeDomain    = orUnlimited(durationRange(time.Second, tenYears))
	batchBytesDomain     = sizeRange(KiB, BatchBytesMax)
	timestampAheadDomain = orUnlimited(durationRange(time.Second, tenYears))
)

// inMillis returns d for a key that also accepts a plain number of milliseconds.
func inMillis(d Domain) Domain {
	d.Millis = true
	return d
}

func orUnlimited(d Domain) Domain {
	d.Unlimited = true
	return d
}

func orAuto(d Domain) Domain {
	d.Auto = true
	return d
}

func durationRange(least, most time.Duration) Domain {
	return Domain{Kind: KindDuration, Min: int64(least), Max: int64(most)}
}

func sizeRange(least, most Size) Domain {
	return Domain{Kind: KindSize, Min: int64(least), Max: int64(most)}
}

func textOrAuto(noun string, check func(string) string) Domain {
	return Domain{Kind: KindText, Noun: noun, Auto: true, Check: check}
}

// The domains of text values.
var (
	hostDomain = Domain{Kind: KindText, Noun: "host", Check: hostProblem}
	pathDomain = Domain{Kind: KindText, Noun: "path", Check: pathProblem}

	addressDomain = textOrAuto("HOST:PORT", addressProblem)

	deadLetterDomain = Domain{Kind: KindText, Noun: "topic name", Check: deadLetterProblem}
)

// keys declares every key of the broker, in the order in which they are listed.
var keys = append([]Key{
	{"broker.node-id", "1", Domain{Kind: KindCount, Min: 1, Max: math.MaxInt32},
		"ID of this node in its cluster. It is stored in the data directory and cannot change later. For StatefulSet pods, set this to `hostname`. The ID is then the number at the end of the host name plus 1, so pod mq-0 is node 1.",
		func(c *Config) any { return &c.Broker.NodeID }},
	{"broker.rack", "auto", textOrAuto("name", rackProblem),
		"Rack or availability zone of this node. Give the same name to nodes that can fail together. A partition's replicas are placed in different racks where possible. `auto` treats the node as its own rack.",
		func(c *Config) any { return &c.Broker.Rack }},
	{"broker.shards", "auto", Domain{Kind: KindCount, Min: 1, Max: ShardsMax, Auto: true},
		"Number of shards, the threads that own partitions. `auto` keeps the count of an existing data directory. If memory.limit is too small for that count, the directory gets the count of a new one, and keeps it from then on. A new directory gets half of the available CPUs, or the CPUs that broker.reactors leaves if you set it, but at most one shard per 512 MiB of memory.limit. A CPU quota limits how many CPUs count as available. If you change the number of shards, the next startup migrates the journals.",
		func(c *Config) any { return &c.Broker.Shards }},
	{"broker.reactors", "auto", Domain{Kind: KindCount, Min: 1, Max: ReactorsMax, Auto: true},
		"Number of reactors, the threads that handle client connections. `auto` is half of the available CPUs, or the CPUs that broker.shards leaves if you set it. It is lower if memory.limit is small, and at least 1. With 8 or more CPUs, `auto` also subtracts one CPU for each replication thread, and leaves a tenth of the CPUs free.",
		func(c *Config) any { return &c.Broker.Reactors }},
	{"broker.pin-threads", "true", Domain{Kind: KindBool},
		"Pin shard, reactor and replication threads to CPUs. Threads are not pinned under a CPU quota, such as a container's CPU limit, unless the quota covers every CPU that the broker may run on. Turn this off when several brokers share a machine.",
		func(c *Config) any { return &c.Broker.PinThreads }},
	{"broker.balance-shards", "true", Domain{Kind: KindBool},
		"Move partitions between this node's shards, one at a time, to even out their measured load. Clients keep working during a move.",
		func(c *Config) any { return &c.Broker.BalanceShards }},
	{"broker.optimize-for", "balanced", Domain{Kind: KindChoice, Choices: optimizeForNames},
		"Trades CPU time for latency under light load. `balanced` lets requests gather during a commit, for at most 2 ms, if CPU is scarce. `latency` reads each request at once, and keeps pinned reactors spinning instead of sleeping. Shards spin too if a CPU is spare, but replication threads never do. A spinning thread uses a whole CPU even when idle. `cpu` makes a lightly loaded reactor read requests only every 8 ms, so that they share wakeups and fsyncs.",
		func(c *Config) any { return &c.Broker.OptimizeFor }},
	{"broker.shutdown-timeout", "30s", durationRange(time.Second, 10*time.Minute),
		"How long the broker may take after SIGTERM to finish in-flight requests and fsync its data. A cluster node spends up to two thirds of it waiting for the acks of Kafka share consumers.",
		func(c *Config) any { return &c.Broker.ShutdownTimeout }},

	{"memory.limit", "auto", orAuto(sizeRange(memoryLimitMin, 16*TiB)),
		"Memory budget of the broker. At the limit, it evicts what it safely can, and rejects requests that need more with OVERLOADED. `auto` is half of the cgroup's memory limit, or half of the machine's memory if there is no limit. A NUMA binding and systemd's MemoryHigh= limit that memory too. It is higher if the thread counts that you set need more.",
		func(c *Config) any { return &c.Memory.Limit }},

	{"network.host", "127.0.0.1", hostDomain,
		"IP address or host name to listen on for clients. Use `0.0.0.0` or `::` to listen on all interfaces.",
		func(c *Config) any { return &c.Network.Host }},
	{"network.port", "9090", Domain{Kind: KindCount, Min: 0, Max: 65535},
		"Port to listen on for clients. 0 picks a free port, which the `ready` log line reports.",
		func(c *Config) any { return &c.Network.Port }},
	{"network.advertised-host", "auto", orAuto(hostDomain),
		"Host that clients are told to connect to. `auto` is network.host. If the broker listens on all interfaces, `auto` is the address that the client connected to. Set this when clients connect through NAT or a mapped port.",
		func(c *Config) any { return &c.Network.AdvertisedHost }},
	{"network.advertised-port", "auto", Domain{Kind: KindCount, Min: 1, Max: 65535, Auto: true},
		"Port that clients are told to connect to. `auto` is the port that the broker listens on. Set this when the port is mapped to another.",
		func(c *Config) any { return &c.Network.AdvertisedPort }},
	{"network.plaintext", "false", Domain{Kind: KindBool},
		"Declares that only trusted machines can reach the broker or read its traffic, such as behind a service mesh. It allows unencrypted passwords and tokens, and a cluster port without cluster.cert-file. It also silences the warning about missing TLS.",
		func(c *Config) any { return &c.Network.Plaintext }},
	{"network.max-connections", "10000", Domain{Kind: KindCount, Min: 1, Max: 1_000_000},
		"Maximum number of client connections. Connections over the limit are refused. With authentication on, the broker may make room instead: it finds the principal with the most connections and closes one of them.",
		func(c *Config) any { return &c.Network.MaxConnections }},
	{"network.max-connections-per-ip", "unlimited",
		Domain{Kind: KindCount, Min: 1, Max: 1_000_000, Unlimited: true},
		"Maximum number of client connections from one IP address.",
		func(c *Config) any { return &c.Network.MaxConnectionsPerIP }},
	{"network.handshake-timeout", "10s", durationRange(100*time.Millisecond, 5*time.Minute),
		"How long a new connection has to send its first valid request. When authentication is off, a Kafka client has 10 minutes.",
		func(c *Config) any { return &c.Network.HandshakeTimeout }},
	{"network.idle-timeout", "90s", durationRange(time.Second, Day),
		"How long a client may send nothing before the broker closes its connection.",
		func(c *Config) any { return &c.Network.IdleTimeout }},
	{"network.keepalive", "30s", durationRange(100*time.Millisecond, time.Hour),
		"How long a connection may be idle before the broker sends a PING to check that the client is alive.",
		func(c *Config) any { return &c.Network.Keepalive }},
	{"network.window-bytes", "8MiB", sizeRange(RequestBytesMax, GiB),
		"Maximum total size of the in-flight requests on one connection.",
		func(c *Config) any { return &c.Network.WindowBytes }},
	{"network.window-requests", "1024", Domain{Kind: KindCount, Min: 1, Max: 65536},
		"Maximum number of in-flight requests on one connection.",
		func(c *Config) any { return &c.Network.WindowRequests }},
	{"network.slow-reader-timeout", "30s", durationRange(100*time.Millisecond, time.Hour),
		"How long a client may stop reading its responses before the broker closes its connection. The broker closes it sooner if other consumers are waiting for the memory of those responses.",
		func(c *Config) any { return &c.Network.SlowReaderTimeout }},
	{"network.send-buffer-max", "8MiB", sizeRange(RequestBytesMax, GiB),
		"Maximum bytes buffered for sending on one connection. While the buffer is full, the broker reads nothing more from disk for that connection.",
		func(c *Config) any { return &c.Network.SendBufferMax }},

	{"kafka.host", "auto", orAuto(hostDomain),
		"Address to listen on for Kafka clients. `auto` is network.host.",
		func(c *Config) any { return &c.Kafka.Host }},
	{"kafka.port", "9092", Domain{Kind: KindCount, Min: 0, Max: 65535, Off: true},
		"Port to listen on for [Kafka clients](kafka.md), or `off`. If this is not set and 9092 is in use, the broker warns and starts without the Kafka listener. 0 picks a free port, which the `ready` log line reports.",
		func(c *Config) any { return &c.Kafka.Port }},
	{"kafka.advertised-host", "auto", orAuto(hostDomain),
		"Host that Kafka clients are told to connect to. `auto` is network.advertised-host if that is set, and otherwise kafka.host. If the broker listens on all interfaces, `auto` is the address that the client connected to.",
		func(c *Config) any { return &c.Kafka.AdvertisedHost }},
	{"kafka.advertised-port", "auto", Domain{Kind: KindCount, Min: 1, Max: 65535, Auto: true},
		"Port that Kafka clients are told to connect to. `auto` is the port that the Kafka listener uses. Set this when the port is mapped to another.",
		func(c *Config) any { return &c.Kafka.AdvertisedPort }},
	{"kafka.initial-rebalance-delay", "0s", durationRange(0, 5*time.Minute),
		"How long a Kafka group delays its first rebalance to wait for more consumers. This avoids repeated rebalances when many consumers start together. Applies to Kafka's classic group protocol.",
		func(c *Config) any { return &c.Kafka.InitialRebalanceDelay }},
	{"kafka.promote-two-replicas", "true", Domain{Kind: KindBool},
		"Create 3 replicas when a Kafka client asks for 2, if the cluster has at least three nodes. Unlike Kafka, PulseMQ needs 3 replicas to survive a node failure, because writes require a majority.",
		func(c *Config) any { return &c.Kafka.PromoteTwoReplicas }},
	{"kafka.follower-fetching", "true", Domain{Kind: KindBool},
		"Let a Kafka consumer fetch from a follower in its own rack (client.rack matches broker.rack) if the leader is in another. This reduces cross-zone traffic and adds up to 200 ms of latency.",
		func(c *Config) any { return &c.Kafka.FollowerFetching }},

	{"admin.host", "127.0.0.1", hostDomain,
		"Address of the admin port, which serves the web console, the HTTP API, `/metrics`, `/healthz` and `/readyz`.",
		func(c *Config) any { return &c.Admin.Host }},
	{"admin.port", "9080", Domain{Kind: KindCount, Min: 0, Max: 65535},
		"TCP port number of the admin port. 0 picks a free port, which the `ready` log line reports.",
		func(c *Config) any { return &c.Admin.Port }},
	{"admin.pprof", "false", Domain{Kind: KindBool},
		"Serve Go profiles at `/debug/pprof` on the admin port. Profiles expose the broker's internals to anyone who can access them.",
		func(c *Config) any { return &c.Admin.Pprof }},
	{"admin.console", "true", Domain{Kind: KindBool},
		"Serve the web console at `/console/` on the admin port.",
		func(c *Config) any { return &c.Admin.Console }},
	{"admin.anonymous", "auto", Domain{Kind: KindChoice, Choices: anonymousAccesses},
		"What anonymous users may do in the HTTP API and the console when authentication is off. `view` is read-only and shows names and metrics, but no messages. `auto` is `all` if admin.host is a loopback address, and `view` otherwise.",
		func(c *Config) any { return &c.Admin.Anonymous }},
	{"admin.allowed-hosts", "auto", textOrAuto("list of host names", listOf(hostProblem)),
		"Comma-separated host names that clients may use to reach the HTTP API. IP addresses, `localhost` and admin.host are always allowed. `auto` allows no other names.",
		func(c *Config) any { return &c.Admin.AllowedHosts }},
	{"admin.trace-url", "auto", textOrAuto("URL", traceURLProblem),
		"URL of your tracing UI, with `{trace}` in place of the trace ID. The console uses it to link a message's `traceparent` header. `auto` shows no links.",
		func(c *Config) any { return &c.Admin.TraceURL }},
	{"admin.sample-interval", "10s", durationRange(time.Second, time.Hour),
		"How often the broker samples its metrics for alerts and charts when nobody is viewing them. Like a scrape of `/metrics`, each sample visits every partition.",
		func(c *Config) any { return &c.Admin.SampleInterval }},

	{"storage.data-dir", "./data", pathDomain,
		"Directory where the broker stores all of its data. Each broker needs its own. You must set it if any port listens on an address other than loopback.",
		func(c *Config) any { return &c.Storage.DataDir }},
	{"storage.journal-dir", "auto", textOrAuto("path", pathProblem),
		"Directory for the journal, usually on a drive of its own. It must exist, and each broker needs its own. `auto` keeps the journal in storage.data-dir. If you change this setting, the next startup moves the journal.",
		func(c *Config) any { return &c.Storage.JournalDir }},
	{"storage.disk", "auto", Domain{Kind: KindChoice, Choices: diskChoices},
		"Disk I/O backend: `uring` uses io_uring, and `posix` uses worker threads. `auto` uses io_uring if the kernel allows it, and worker threads otherwise.",
		func(c *Config) any { return &c.Storage.Disk }},
	{"storage.trust-fua", "false", Domain{Kind: KindBool},
		"Rely on the drive's FUA (force unit access) flag instead of flushing its write cache. This makes commits faster on a drive with a volatile cache, but a drive that ignores the flag then loses acknowledged messages in a power cut. Turn it on only after you have tested that.",
		func(c *Config) any { return &c.Storage.TrustFUA }},
	{"storage.segment-size", "1GiB", segmentBytesDomain,
		"Size at which a partition starts a new segment file. Default for the topic setting segment.bytes.",
		func(c *Config) any { return &c.Storage.SegmentSize }},
	{"storage.segment-ms", "7d", inMillis(segmentTimeDomain),
		"Age at which a partition starts a new segment file. Default for the topic setting segment.ms.",
		func(c *Config) any { return &c.Storage.SegmentTime }},
	{"storage.journal-size", "512MiB", sizeRange(16*MiB, 64*GiB),
		"Total size of each shard's journal (its write-ahead log).",
		func(c *Config) any { return &c.Storage.JournalSize }},
	{"storage.journal-file-size", "64MiB", sizeRange(4*MiB, GiB),
		"Size of one journal file. It must be a multiple of 1MiB.",
		func(c *Config) any { return &c.Storage.JournalFileSize }},
	{"storage.min-free", "512MiB", sizeRange(MiB, 16*TiB),
		"Minimum free space on the data directory's file system. Below it, producers get STORAGE_FULL. Reading, trimming and deleting still work.",
		func(c *Config) any { return &c.Storage.MinFree }},
	{"storage.tail-cache", "auto", orAuto(sizeRange(tailCacheMin, 16*TiB)),
		"Memory for caching the newest messages, which serves consumers that are caught up. All shards share this amount. `auto` is 1/16 of memory.limit, plus 1/8 of the part above 16 GiB.",
		func(c *Config) any { return &c.Storage.TailCache }},
	{"storage.flush-bytes", "1MiB", sizeRange(64*KiB, SegmentExtentBytes),
		"How many bytes of small batches a partition buffers before writing them to its segment. The journal keeps them durable in the meantime.",
		func(c *Config) any { return &c.Storage.FlushBytes }},
	{"storage.retention-interval", "1m", durationRange(100*time.Millisecond, Day),
		"How often the broker checks for messages that are past their retention.",
		func(c *Config) any { return &c.Storage.RetentionInterval }},
	{"storage.compaction-interval", "5m", durationRange(100*time.Millisecond, Day),
		"How often the broker checks whether compacted topics need compaction.",
		func(c *Config) any { return &c.Storage.CompactionInterval }},
	{"storage.clock-jump-max", "1h", durationRange(time.Second, 30*Day),
		"Prevents messages from being deleted early when the system clock is wrong. If the broker seems to have been down for longer than this, retention ignores the downtime, unless the system clock is synchronized (NTP). Clock jumps larger than this are logged.",
		func(c *Config) any { return &c.Storage.ClockJumpMax }},
	{"storage.scrub-rate", "auto", orAuto(sizeRange(64*KiB, 16*GiB)),
		"Maximum read rate of the scrubber in bytes per second, for all shards together. The scrubber rereads stored data in the background to find corruption while it can still be repaired. `auto` is 8MiB, or more if a pass needs it to finish within storage.scrub-interval or one day, whichever is longer.",
		func(c *Config) any { return &c.Storage.ScrubRate }},
	{"storage.scrub-interval", "1d", orUnlimited(durationRange(time.Second, tenYears)),
		"Minimum time between the starts of two scrubber passes. With `unlimited`, the scrubber runs only when you run `pulsectl scrub start`.",
		func(c *Config) any { return &c.Storage.ScrubInterval }},
	{"storage.max-queue-delay", "400us", orUnlimited(durationRange(100*time.Microsecond, time.Second)),
		"Target for how long large writes and reads may delay a small `sync` message at the disk. A higher value gives bulk traffic more throughput while small producers are active. `unlimited` turns disk scheduling off.",
		func(c *Config) any { return &c.Storage.QueueDelayMax }},

	{"durability.mode", "sync", Domain{Kind: KindChoice, Choices: durabilityNames[:]},
		"When the broker acknowledges a message: after fsync (`sync`), after the write but shortly before fsync (`batch`), or once it is in memory (`none`). Default for the topic setting durability.",
		func(c *Config) any { return &c.Durability.Mode }},
	{"durability.flush-ms", "50ms", inMillis(flushTimeDomain),
		"With `batch` durability, the longest time between a write and its fsync. Default for the topic setting flush.ms.",
		func(c *Config) any { return &c.Durability.FlushTime }},
	{"durability.flush-bytes", "16MiB", flushBytesDomain,
		"With `batch` durability, the most bytes that may be waiting for fsync. Default for the topic setting flush.bytes.",
		func(c *Config) any { return &c.Durability.FlushBytes }},
	{"durability.burst-time", "5s", durationRange(time.Millisecond, time.Minute),
		"With `none` durability, a standalone broker absorbs bursts by buffering messages in memory. A crash loses the buffered messages. The buffer holds as much as the disk can write in this amount of time, up to 3/8 of (memory.limit - 1GiB). This setting is capped at a quarter of broker.shutdown-timeout, so that a shutdown can flush the buffer.",
		func(c *Config) any { return &c.Durability.BurstTime }},

	{"partitions.default-count", "1", Domain{Kind: KindCount, Min: 1, Max: PartitionsPerTopicMax},
		"Default number of partitions for a new topic.",
		func(c *Config) any { return &c.Partitions.DefaultCount }},
	{"replication.factor", "auto", Domain{Kind: KindCount, Min: 1, Max: ReplicasMax, Auto: true},
		"Default number of replicas for a new topic. If the cluster has fewer nodes than this, the topic keeps the setting but gets only one replica per node. `auto` is 1 until the cluster has three nodes, and then 3. Existing topics get the extra replicas when the third node joins.",
		func(c *Config) any { return &c.Replication.Factor }},

	{"cluster.listen", "auto", addressDomain,
		"Address to listen on for other nodes. If cluster.seeds is set, `auto` is network.host with port 9091. Otherwise, `auto` means that the broker runs standalone.",
		func(c *Config) any { return &c.Cluster.Listen }},
	{"cluster.advertised", "auto", addressDomain,
		"Address that other nodes are told to connect to. `auto` is cluster.listen. If the node listens on all interfaces, `auto` is the machine's host name with the same port.",
		func(c *Config) any { return &c.Cluster.Advertised }},
	{"cluster.seeds", "auto", textOrAuto("list of HOST:PORT", listOf(addressProblem)),
		"Comma-separated addresses of cluster nodes. Use the same list on every node. A new node (one with an empty data directory) joins the seeds' cluster. If all seeds are new, the one with the lowest broker.node-id bootstraps a cluster. A standalone broker that already has topics bootstraps the cluster if all other seeds are new. `auto` means no seeds.",
		func(c *Config) any { return &c.Cluster.Seeds }},
	{"cluster.bootstrap-if-empty", "auto", choiceOf("auto", "true", "false"),
		"Whether a node with an empty data directory may bootstrap a new cluster. With `auto`, it may only if cluster.seeds lists other nodes and all of them are new. With `false`, it never does. `true` also allows a cluster of one node: pass it with --set for the first startup only, because a node that has lost its disk looks like a new one. A standalone broker that has data can always become a cluster.",
		func(c *Config) any { return &c.Cluster.BootstrapIfEmpty }},
	{"cluster.name", "auto", textOrAuto("name", clusterNameProblem),
		"Name of the cluster, such as `production`. Use the same name on every node. A new node joins only a cluster with this name, so a wrong seed address can't put it in another cluster. The name is not a secret and doesn't replace TLS. `auto` means no name.",
		func(c *Config) any { return &c.Cluster.Name }},
	{"cluster.clock-skew-max", "1m", durationRange(5*time.Second, Day),
		"How far this node's clock may differ from the clocks of most nodes. If it differs more, the node uses their time, transfers partition leadership to other nodes and raises an alert.",
		func(c *Config) any { return &c.Cluster.ClockSkewMax }},
	{"cluster.replication-threads", "auto", Domain{Kind: KindCount, Min: 1, Max: ShardsMax, Auto: true},
		"Number of threads that send and receive replicated data. At most one runs for each shard. `auto` is one per four shards. With cluster.cert-file, it is up to one per two shards, as long as CPUs remain for four reactors, or for broker.reactors if you set it. Nodes can have different values.",
		func(c *Config) any { return &c.Cluster.ReplicationThreads }},
	{"cluster.copy-rate", "unlimited", orUnlimited(sizeRange(MiB, 16*GiB)),
		"Maximum bytes per second that this node sends to new replicas. Each shard gets an equal share. Existing replicas that are catching up are not limited. A replica move finishes only if this rate exceeds the partition's write rate.",
		func(c *Config) any { return &c.Cluster.CopyRate }},
	{"cluster.rebuild-after", "unlimited", orUnlimited(durationRange(10*time.Second, 30*Day)),
		"How long a node may be down before its replicas are rebuilt on other nodes. Set it longer than your longest planned maintenance. The controller's value applies, so use the same value on every node.",
		func(c *Config) any { return &c.Cluster.RebuildAfter }},
	{"cluster.demote-slow-nodes", "true", Domain{Kind: KindBool},
		"Move leaders and the controller off a node that is much slower than the others. If this is off, the alert NodeSlow still fires, except for a node that is only far away. The controller's value applies, so use the same value on every node.",
		func(c *Config) any { return &c.Cluster.DemoteSlowNodes }},
	{"cluster.failure-timeout", "300ms", durationRange(FailureTimeoutMin, FailureTimeoutMax),
		"How long a node may be silent before other nodes take over its partitions. Nodes wait longer, up to 1.5 seconds, on slow networks and after false alarms. Between two nodes with different values, the larger one applies.",
		func(c *Config) any { return &c.Cluster.FailureTimeout }},
	{"cluster.suspect-timeout", "5m", orUnlimited(durationRange(time.Second, 30*Day)),
		"How long a partition waits for all of its replicas after a power loss. When this time is up, it continues with a majority of them and loses any messages that only the missing replicas had. Applies to `batch` and `none` durability.",
		func(c *Config) any { return &c.Cluster.SuspectTimeout }},
	{"cluster.force-controller", "auto", Domain{Kind: KindCount, Min: 1, Max: 1<<31 - 1,
		Auto: true},
		"Recovers a cluster that has permanently lost a majority of its metadata voters. On one surviving node, set this to the `metadata_epoch` that the node logs at startup (other values are ignored). If the node cannot reach a majority, it becomes the only voter. Metadata changes that it never received are lost. `auto` turns this off.",
		func(c *Config) any { return &c.Cluster.ForceController }},
	{"cluster.cert-file", "auto", fileDomain,
		"PEM file with the certificate that this node presents to other nodes, as both server and client. Its common name must be node-ID, or node-* if all nodes share it. When this is set, nodes require mutual TLS 1.3. `auto` means no TLS between nodes.",
		func(c *Config) any { return &c.Cluster.CertFile }},
	{"cluster.key-file", "auto", fileDomain,
		"PEM file with the private key for cluster.cert-file. `auto` means not set.",
		func(c *Config) any { return &c.Cluster.KeyFile }},
	{"cluster.ca-file", "auto", fileDomain,
		"PEM file with the CAs that sign node certificates. These CAs must not sign client certificates. `auto` means not set.",
		func(c *Config) any { return &c.Cluster.CAFile }},
	{"cluster.crl-file", "auto", fileDomain,
		"PEM file with certificate revocation lists from the CAs in cluster.ca-file. `auto` means no revocation checks.",
		func(c *Config) any { return &c.Cluster.CRLFile }},
	{"cluster.tls-mode", "required", tlsModeDomain,
		"With `optional`, a node that has cluster.cert-file uses TLS where the other node supports it, and plaintext otherwise. Use it only while you [turn on TLS](operations/enable-security.md).",
		func(c *Config) any { return &c.Cluster.TLSMode }},

	{"topics.auto-create", "false", Domain{Kind: KindBool},
		"Create a topic automatically when a producer or consumer uses a name that does not exist. The SDKs' group consumers and workers wait for the topic instead, unless you use Go's GroupAutoCreate or QueueAutoCreate.",
		func(c *Config) any { return &c.Topics.AutoCreate }},
	{"topics.extra-attempts", "true", Domain{Kind: KindBool},
		"Give a job up to three extra attempts for those that a worker's crash has interrupted. If this is false, no job is delivered more than queue.max.deliveries times. Use the same value on every node.",
		func(c *Config) any { return &c.Topics.ExtraAttempts }},
	{"topics.patterns-match-dead-letters", "false", Domain{Kind: KindBool},
		"Let a group's pattern match dead-letter topics like any other topic. A queue group then runs the dead letters as new jobs. Use the same value on every node.",
		func(c *Config) any { return &c.Topics.PatternsMatchDead }},
	{"topics.validate-compressed", "true", Domain{Kind: KindBool},
		"Decompress compressed batches to validate their records. Turning this off saves CPU time if you trust all producers. Default for the topic setting compression.validate.",
		func(c *Config) any { return &c.Topics.ValidateCompressed }},
	{"topics.timestamp-type", "create", Domain{Kind: KindChoice, Choices: timestampTypes},
		"Whether messages carry the producer's timestamp (`create`) or the broker's (`append`). Default for the topic setting message.timestamp.type.",
		func(c *Config) any { return &c.Topics.TimestampType }},
	{"topics.timestamp-ahead-max", "1h", timestampAheadDomain,
		"How far a producer's timestamp may be ahead of the broker's clock. Default for the topic setting message.timestamp.ahead.max.ms.",
		func(c *Config) any { return &c.Topics.TimestampAheadMax }},
	{"topics.queue-backoff", "1s,10s,1m,5m,15m,1h", Domain{Kind: KindBackoff, Max: int64(QueueBackoffMax)},
		"Delays before a failed job is retried. `0s` retries immediately, which is useful in tests. Default for the topic setting queue.backoff.ms.",
		func(c *Config) any { return &c.Topics.QueueBackoff }},

	{"retention.ms", "7d", inMillis(retentionTimeDomain),
		"How long messages are kept. Default for the topic setting retention.ms.",
		func(c *Config) any { return &c.Retention.Time }},
	{"retention.bytes", "unlimited", retentionBytesDomain,
		"How many bytes of messages each partition keeps. Default for the topic setting retention.bytes.",
		func(c *Config) any { return &c.Retention.Bytes }},

	{"producer.max-batch-size", "100000", Domain{Kind: KindCount, Min: 1, Max: 1_000_000},
		"Maximum number of messages in one batch.",
		func(c *Config) any { return &c.Producer.MaxBatchSize }},
	{"producer.max-batch-bytes", "1MiB", batchBytesDomain,
		"Maximum size of a batch as sent, after any compression. Default for the topic setting max.message.bytes. The SDKs cannot exceed this limit even if the topic's limit is higher.",
		func(c *Config) any { return &c.Producer.MaxBatchBytes }},
	{"producer.overload", "delay", Domain{Kind: KindChoice, Choices: overloads},
		"What happens to a batch when memory is short. `reject` returns OVERLOADED immediately, and the client retries. `delay` holds the batch until there is room or the request times out. `throttle` delays batches by up to 100ms once a partition uses half of the memory that producer.partition-max allows, and rejects them at the limit. Default for the topic setting producer.overload.",
		func(c *Config) any { return &c.Producer.Overload }},
	{"producer.partition-max", "auto",
		orAuto(sizeRange(partitionMaxMin, 16*TiB)),
		"Maximum memory per partition for batches that have not yet reached their durability level. A single batch is accepted even if it is larger. `auto` is memory.limit / (32 x shards).",
		func(c *Config) any { return &c.Producer.PartitionMax }},
	{"producer.expiry", "7d", durationRange(time.Minute, tenYears),
		"How long a partition remembers an idle idempotent producer. After that, the producer's retries are not detected as duplicates. Gaps of over an hour in which nobody writes to the partition don't count as idle time.",
		func(c *Config) any { return &c.Producer.Expiry }},

	{"consumer.max-fetch-messages", "100000", Domain{Kind: KindCount, Min: 1, Max: 10_000_000},
		"Maximum number of messages in a fetch response, even if the client asks for more. Batches are never split, so the last batch may exceed the limit.",
		func(c *Config) any { return &c.Consumer.MaxFetchMessages }},
	{"consumer.max-fetch-bytes", "16MiB", sizeRange(4*KiB, GiB),
		"Maximum size of a fetch response, even if the client asks for more. A batch larger than this is returned on its own.",
		func(c *Config) any { return &c.Consumer.MaxFetchBytes }},
	{"consumer.max-fetch-wait", "30s", durationRange(time.Millisecond, time.Hour),
		"Maximum time that a fetch waits for new messages, even if the client asks for longer.",
		func(c *Config) any { return &c.Consumer.MaxFetchWait }},

	{"offsets.retention", "auto", orAuto(durationRange(time.Second, tenYears)),
		"How long committed offsets are kept for a consumer group that has no consumers and makes no commits. `auto` keeps an offset until retention has deleted the messages up to it, and for at least 7 days. Set a duration if your applications create many temporary groups.",
		func(c *Config) any { return &c.Offsets.Retention }},

	{"transactions.timeout-max", "1h", durationRange(time.Second, 24*time.Hour),
		"The longest transaction timeout that a client may ask for. An open transaction holds back the consumers of its partitions.",
		func(c *Config) any { return &c.Transactions.TimeoutMax }},

	{"log.level", "info", choiceOf("debug", "info", "warn", "error"),
		"Minimum severity to log.",
		func(c *Config) any { return &c.Log.Level }},
	{"log.format", "auto", Domain{Kind: KindChoice, Choices: logFormats},
		"Log format: `json` writes one object per line, and `text` is for people. `auto` is `text` on a terminal and `json` otherwise.",
		func(c *Config) any { return &c.Log.Format }},
	{"metrics.per-topic", "true", Domain{Kind: KindBool},
		"Include per-topic series in `/metrics`.",
		func(c *Config) any { return &c.Metrics.PerTopic }},
}, slices.Concat(remoteKeys, securityKeys)...)

// Keys returns the declarations in the order in which they are listed.
func Keys() []Key { return slices.Clone(keys) }

// KeyNames returns the names of all keys.
func KeyNames() []string { return namesOf(keys) }

func namesOf(list []Key) []string {
	names := make([]string, len(list))
	for i, key := range list {
		names[i] = key.Name
	}
	return names
}

func keyIndex(name string) int { return indexOfKey(keys, name) }

func indexOfKey(list []Key, name string) int {
	return slices.IndexFunc(list, func(k Key) bool { return k.Name == name })
}
