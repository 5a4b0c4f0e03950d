package core

import (
	"math"
	"slices"
	"strings"
	"time"
)

// EnvPrefix begins the environment variables that are configuration keys.
const EnvPrefix = "PULSEMQ_"

// Key declares one configuration key of the broker: everything that parsing,
// checking, printing and docs/CONFIG.md say about it.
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
	// memoryLimitMin is the least memory in which one shard and one reactor have
	// slabs, a tail cache and a Go heap to work with.
	memoryLimitMin = 128 * MiB

	// memoryPerThreadMin is what each further shard or reactor adds to that.
	memoryPerThreadMin = 32 * MiB

	tailCacheMin = 8 * MiB

	// tailCacheShare: a sixteenth of memory.limit is the most that the tail cache
	// can have. A large batch is kept in the slab that it came in, and an eighth of
	// the limit is for those; with more than half of them in the cache, producers
	// would be refused for want of slabs.
	tailCacheShare = 16

	// partitionMaxShare: a shard lets batches and answers hold a quarter of its part of
	// memory.limit, and one partition an eighth of that unless an operator says otherwise.
	partitionMaxShare = 32
	partitionMaxMin   = 2 * MiB

	// segmentRoomBytes is what a segment holds beside one largest batch: its header,
	// the write mark and frame headers, and padding to the disk's unit.
	segmentRoomBytes = 16 * KiB

	// journalFilesMin is one file that is written, one that is filled next, one
	// being emptied, and the reserve that lets a full disk still trim and delete.
	journalFilesMin = 4

	yearsTen = 3650 * Day
)

// The domains that a broker key and a topic key share.
var (
	flushTimeDomain = Domain{Kind: KindDuration, Min: int64(time.Millisecond),
		Max: int64(time.Hour)}
	flushBytesDomain    = Domain{Kind: KindSize, Min: int64(4 * KiB), Max: int64(GiB)}
	retentionTimeDomain = Domain{Kind: KindDuration, Min: int64(time.Second), Max: int64(yearsTen),
		Unlimited: true}
	retentionBytesDomain = Domain{Kind: KindSize, Min: int64(MiB), Max: int64(1024 * TiB),
		Unlimited: true}
	segmentBytesDomain = Domain{Kind: KindSize, Min: int64(MiB), Max: int64(16 * GiB)}
	segmentTimeDomain  = Domain{Kind: KindDuration, Min: int64(time.Second), Max: int64(yearsTen),
		Unlimited: true}
	batchBytesDomain     = Domain{Kind: KindSize, Min: int64(KiB), Max: BatchBytesMax}
	timestampAheadDomain = Domain{Kind: KindDuration, Min: int64(time.Second), Max: int64(yearsTen),
		Unlimited: true}
)

// inMillis is the domain of a key whose name says that it is in milliseconds.
func inMillis(d Domain) Domain {
	d.Millis = true
	return d
}

// The domains of texts.
var (
	hostDomain = Domain{Kind: KindText, Noun: "host", Check: hostProblem}
	pathDomain = Domain{Kind: KindText, Noun: "path", Check: pathProblem}

	addressDomain = Domain{Kind: KindText, Noun: "HOST:PORT", Auto: true, Check: addressProblem}

	deadLetterDomain = Domain{Kind: KindText, Noun: "topic's name", Check: deadLetterProblem}
)

// keys declares every key of the broker, in the order in which they are listed.
var keys = append([]Key{
	{"broker.node-id", "1", Domain{Kind: KindCount, Min: 1, Max: math.MaxInt32},
		"This broker's number in its cluster. It is written into the data folder and cannot change afterwards. `hostname` is the number at the end of the host's name plus 1, for pods of a StatefulSet.",
		func(c *Config) any { return &c.Broker.NodeID }},
	{"broker.rack", "auto", Domain{Kind: KindText, Noun: "name", Auto: true, Check: rackProblem},
		"Rack or zone of this node: what fails together has the same name. The replicas of a partition go to different racks while there are any. `auto` is a rack of its own.",
		func(c *Config) any { return &c.Broker.Rack }},
	{"broker.shards", "auto", Domain{Kind: KindCount, Min: 1, Max: ShardsMax, Auto: true},
		"Threads that own partitions. `auto` is half of the processors that the process may use, or of its quota of them. When it changes, the next start moves the journals to the new layout.",
		func(c *Config) any { return &c.Broker.Shards }},
	{"broker.reactors", "auto", Domain{Kind: KindCount, Min: 1, Max: ReactorsMax, Auto: true},
		"Threads that own connections. `auto` is the processors that are not shards.",
		func(c *Config) any { return &c.Broker.Reactors }},
	{"broker.pin-threads", "true", Domain{Kind: KindBool},
		"Whether shards and reactors are bound to processors, among those that the process may use. They never are under a quota of processor time, as containers have. Turn it off when several brokers share a machine.",
		func(c *Config) any { return &c.Broker.PinThreads }},
	{"broker.shutdown-timeout", "30s",
		Domain{Kind: KindDuration, Min: int64(time.Second), Max: int64(10 * time.Minute)},
		"How long a stop by SIGTERM may take to answer what is in flight and to sync.",
		func(c *Config) any { return &c.Broker.ShutdownTimeout }},

	{"memory.limit", "auto", Domain{Kind: KindSize, Min: int64(memoryLimitMin),
		Max: int64(16 * TiB), Auto: true},
		"Memory that the broker uses at most. `auto` is half of the control group's limit, or of the machine.",
		func(c *Config) any { return &c.Memory.Limit }},

	{"network.host", "127.0.0.1", hostDomain,
		"Address on which clients are served: an IPv4 or IPv6 address or a name. `0.0.0.0` and `::` are all addresses.",
		func(c *Config) any { return &c.Network.Host }},
	{"network.port", "9090", Domain{Kind: KindCount, Min: 0, Max: 65535},
		"Port on which clients are served. 0 takes any free one; the log line `ready` says which.",
		func(c *Config) any { return &c.Network.Port }},
	{"network.advertised-host", "auto",
		Domain{Kind: KindText, Noun: "host", Auto: true, Check: hostProblem},
		"Host that clients are told to connect to. `auto` is network.host, or when that means all addresses, the one at which the client has reached the broker: behind a mapped port or a translated address this key has to be set.",
		func(c *Config) any { return &c.Network.AdvertisedHost }},
	{"network.advertised-port", "auto", Domain{Kind: KindCount, Min: 1, Max: 65535, Auto: true},
		"Port that clients are told to connect to. `auto` is the port of the listener; a mapped one has to be set.",
		func(c *Config) any { return &c.Network.AdvertisedPort }},
	{"network.plaintext", "false", Domain{Kind: KindBool},
		"Says that it is meant when others reach the broker without TLS, as behind a service mesh. It ends the warning, and lets secrets and tokens cross as they are.",
		func(c *Config) any { return &c.Network.Plaintext }},
	{"network.max-connections", "10000", Domain{Kind: KindCount, Min: 1, Max: 1_000_000},
		"Client connections at one time; further ones are closed at once.",
		func(c *Config) any { return &c.Network.MaxConnections }},
	{"network.max-connections-per-ip", "unlimited",
		Domain{Kind: KindCount, Min: 1, Max: 1_000_000, Unlimited: true},
		"Client connections at one time from one address.",
		func(c *Config) any { return &c.Network.MaxConnectionsPerIP }},
	{"network.handshake-timeout", "10s",
		Domain{Kind: KindDuration, Min: int64(100 * time.Millisecond), Max: int64(5 * time.Minute)},
		"How long a new connection may take until its first request has been understood.",
		func(c *Config) any { return &c.Network.HandshakeTimeout }},
	{"network.idle-timeout", "90s", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(Day)},
		"A connection on which nothing was received for so long is closed.",
		func(c *Config) any { return &c.Network.IdleTimeout }},
	{"network.keepalive", "30s", Domain{Kind: KindDuration, Min: int64(100 * time.Millisecond),
		Max: int64(time.Hour)},
		"A connection silent for so long is sent a PING, which a live client answers.",
		func(c *Config) any { return &c.Network.Keepalive }},
	{"network.window-bytes", "8MiB", Domain{Kind: KindSize, Min: RequestBytesMax, Max: int64(GiB)},
		"Bytes of requests that one connection may have unanswered.",
		func(c *Config) any { return &c.Network.WindowBytes }},
	{"network.window-requests", "1024", Domain{Kind: KindCount, Min: 1, Max: 65536},
		"Requests that one connection may have unanswered.",
		func(c *Config) any { return &c.Network.WindowRequests }},
	{"network.slow-reader-timeout", "30s",
		Domain{Kind: KindDuration, Min: int64(100 * time.Millisecond), Max: int64(time.Hour)},
		"A connection that takes none of the bytes waiting for it for so long is closed.",
		func(c *Config) any { return &c.Network.SlowReaderTimeout }},
	{"network.send-buffer-max", "8MiB",
		Domain{Kind: KindSize, Min: RequestBytesMax, Max: int64(GiB)},
		"Bytes that wait in memory for one connection to take them; no more is read from disk for it meanwhile.",
		func(c *Config) any { return &c.Network.SendBufferMax }},

	{"kafka.host", "auto", Domain{Kind: KindText, Noun: "host", Auto: true, Check: hostProblem},
		"Address on which clients of Kafka are served. `auto` is network.host.",
		func(c *Config) any { return &c.Kafka.Host }},
	{"kafka.port", "9092", Domain{Kind: KindCount, Min: 0, Max: 65535, Off: true},
		"Port on which clients of Kafka are served, or `off`. When it is not set and 9092 is taken, the broker warns and starts without. 0 takes any free one; the log line `ready` says which. What they can do is in [kafka.md](kafka.md).",
		func(c *Config) any { return &c.Kafka.Port }},
	{"kafka.advertised-host", "auto",
		Domain{Kind: KindText, Noun: "host", Auto: true, Check: hostProblem},
		"Host that clients of Kafka are told to connect to. `auto` is network.advertised-host when that is set, else kafka.host, or when that means all addresses, the one at which the client has reached the broker.",
		func(c *Config) any { return &c.Kafka.AdvertisedHost }},
	{"kafka.advertised-port", "auto", Domain{Kind: KindCount, Min: 1, Max: 65535, Auto: true},
		"Port that clients of Kafka are told to connect to. `auto` is the port of the listener; a mapped one has to be set.",
		func(c *Config) any { return &c.Kafka.AdvertisedPort }},
	{"kafka.initial-rebalance-delay", "0s", Domain{Kind: KindDuration, Max: int64(5 * time.Minute)},
		"How long an empty group of Kafka's classic protocol waits for more members before it assigns partitions. It saves rebalances when many consumers start together.",
		func(c *Config) any { return &c.Kafka.InitialRebalanceDelay }},

	{"admin.host", "127.0.0.1", hostDomain,
		"Address of the HTTP listener for `/metrics`, `/healthz` and `/readyz`.",
		func(c *Config) any { return &c.Admin.Host }},
	{"admin.port", "9080", Domain{Kind: KindCount, Min: 0, Max: 65535},
		"Port of the HTTP listener. 0 takes any free one; the log line `ready` says which.",
		func(c *Config) any { return &c.Admin.Port }},
	{"admin.pprof", "false", Domain{Kind: KindBool},
		"Whether the HTTP listener serves `/debug/pprof`. Profiles show the broker's inside to whoever reaches the port.",
		func(c *Config) any { return &c.Admin.Pprof }},
	{"admin.console", "true", Domain{Kind: KindBool},
		"Whether the HTTP listener serves the web console at `/console/`.",
		func(c *Config) any { return &c.Admin.Console }},
	{"admin.anonymous", "auto", Domain{Kind: KindChoice, Choices: anonymousAccesses},
		"What callers without a login may do through admin API and console, where the broker has no logins: `view` is names and figures, without messages or changes. `auto` is `all` when the listener is on loopback, else `view`.",
		func(c *Config) any { return &c.Admin.Anonymous }},
	{"admin.allowed-hosts", "auto", Domain{Kind: KindText, Noun: "list of host names", Auto: true,
		Check: hostListProblem},
		"Names under which the admin API may be asked, with commas between them. `auto` is none: IP addresses, `localhost` and admin.host always may.",
		func(c *Config) any { return &c.Admin.AllowedHosts }},
	{"admin.trace-url", "auto", Domain{Kind: KindText, Noun: "URL", Auto: true,
		Check: traceURLProblem},
		"Where the console links a message's `traceparent` header to, with `{trace}` for the id. `auto` is nowhere.",
		func(c *Config) any { return &c.Admin.TraceURL }},
	{"admin.sample-interval", "10s", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(time.Hour)},
		"How often figures are taken for the history that alarms and charts are made of, while nobody looks. Each time a shard goes through its partitions, as for `/metrics`.",
		func(c *Config) any { return &c.Admin.SampleInterval }},

	{"storage.data-dir", "./data", pathDomain,
		"Folder of everything that the broker keeps. One broker per folder.",
		func(c *Config) any { return &c.Storage.DataDir }},
	{"storage.disk", "auto", Domain{Kind: KindChoice, Choices: diskChoices},
		"How files are read and written: `uring` through io_uring, `posix` through worker threads; `auto` is io_uring where the kernel allows it.",
		func(c *Config) any { return &c.Storage.Disk }},
	{"storage.segment-size", "1GiB", segmentBytesDomain,
		"Size from which a new segment file is begun. Default of the topic key segment.bytes.",
		func(c *Config) any { return &c.Storage.SegmentSize }},
	{"storage.segment-ms", "7d", inMillis(segmentTimeDomain),
		"Age from which a new segment file is begun. Default of the topic key segment.ms.",
		func(c *Config) any { return &c.Storage.SegmentTime }},
	{"storage.journal-size", "512MiB",
		Domain{Kind: KindSize, Min: int64(16 * MiB), Max: int64(64 * GiB)},
		"Size of one shard's journal, all files together.",
		func(c *Config) any { return &c.Storage.JournalSize }},
	{"storage.journal-file-size", "64MiB",
		Domain{Kind: KindSize, Min: int64(4 * MiB), Max: int64(GiB)},
		"Size of one journal file; a multiple of 1MiB.",
		func(c *Config) any { return &c.Storage.JournalFileSize }},
	{"storage.min-free", "512MiB", Domain{Kind: KindSize, Min: int64(MiB), Max: int64(16 * TiB)},
		"Free space of the data folder's file system below which producers are answered STORAGE_FULL. Reads, trims and deletes go on.",
		func(c *Config) any { return &c.Storage.MinFree }},
	{"storage.tail-cache", "auto", Domain{Kind: KindSize, Min: int64(tailCacheMin),
		Max: int64(16 * TiB), Auto: true},
		"Memory, of all shards together, that keeps the newest frames for consumers that are caught up. `auto` is a sixteenth of memory.limit.",
		func(c *Config) any { return &c.Storage.TailCache }},
	{"storage.flush-bytes", "1MiB", Domain{Kind: KindSize, Min: int64(64 * KiB),
		Max: SegmentExtentBytes},
		"How many bytes of a partition's small frames gather before they are written to its segment. They are durable in the journal before that.",
		func(c *Config) any { return &c.Storage.FlushBytes }},
	{"storage.retention-interval", "1m",
		Domain{Kind: KindDuration, Min: int64(100 * time.Millisecond), Max: int64(Day)},
		"How often records past their retention are looked for.",
		func(c *Config) any { return &c.Storage.RetentionInterval }},
	{"storage.compaction-interval", "5m",
		Domain{Kind: KindDuration, Min: int64(100 * time.Millisecond), Max: int64(Day)},
		"How often compacted topics are looked through.",
		func(c *Config) any { return &c.Storage.CompactionInterval }},
	{"storage.clock-jump-max", "1h", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(30 * Day)},
		"Up to how much the wall clock alone is believed when it says how long the broker was down. Ages count no longer downtime unless a time service vouches for it. The log says when the clock is set by more.",
		func(c *Config) any { return &c.Storage.ClockJumpMax }},
	{"storage.scrub-rate", "8MiB", Domain{Kind: KindSize, Min: int64(64 * KiB),
		Max: int64(16 * GiB)},
		"Bytes per second, of all shards together, at which stored records are read again in the background to find damage while it can still be mended.",
		func(c *Config) any { return &c.Storage.ScrubRate }},
	{"storage.scrub-interval", "1d", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(yearsTen), Unlimited: true},
		"Least time between the beginnings of two such passes over everything stored. `unlimited` reads again only when `pulsectl scrub start` asks for it.",
		func(c *Config) any { return &c.Storage.ScrubInterval }},

	{"durability.mode", "sync", Domain{Kind: KindChoice, Choices: durabilityNames[:]},
		"What an acknowledgement promises: `sync` is on disk, `batch` is written and synced soon after, `none` is accepted in memory. Default of the topic key durability.",
		func(c *Config) any { return &c.Durability.Mode }},
	{"durability.flush-ms", "50ms", inMillis(flushTimeDomain),
		"With durability `batch`: the longest that a written record waits for its sync. Default of the topic key flush.ms.",
		func(c *Config) any { return &c.Durability.FlushTime }},
	{"durability.flush-bytes", "16MiB", flushBytesDomain,
		"With durability `batch`: how many bytes may wait for their sync. Default of the topic key flush.bytes.",
		func(c *Config) any { return &c.Durability.FlushBytes }},
	{"durability.burst-time", "5s", Domain{Kind: KindDuration, Min: int64(time.Millisecond),
		Max: int64(time.Minute)},
		"With durability `none`, outside a cluster: how far producers may be ahead of the disk, as the time that it needs to catch up. Memory takes the difference, up to three eighths of what memory.limit has above 1GiB. A kill loses it; a stop writes it, so no more than a quarter of broker.shutdown-timeout is used.",
		func(c *Config) any { return &c.Durability.BurstTime }},

	{"partitions.default-count", "1", Domain{Kind: KindCount, Min: 1, Max: PartitionsPerTopicMax},
		"Partitions of a topic that is created without a number of them.",
		func(c *Config) any { return &c.Partitions.DefaultCount }},
	{"replication.factor", "auto", Domain{Kind: KindCount, Min: 1, Max: ReplicasMax, Auto: true},
		"Copies of a topic that is created without a number of them. The topic keeps the number while there are fewer brokers; each of them has one copy. `auto` is 1, and 3 from three nodes on: such a topic gets its copies when the third node joins.",
		func(c *Config) any { return &c.Replication.Factor }},

	{"cluster.listen", "auto", addressDomain,
		"Address on which other nodes of the cluster connect. `auto` is none: the broker is alone, unless cluster.seeds is set; then it is network.host and port 9091. Turning it on takes the data folder to feature level 2 for good.",
		func(c *Config) any { return &c.Cluster.Listen }},
	{"cluster.advertised", "auto", addressDomain,
		"Address that other nodes are told to connect to. `auto` is cluster.listen, or with that on all addresses the machine's name and its port.",
		func(c *Config) any { return &c.Cluster.Advertised }},
	{"cluster.seeds", "auto", Domain{Kind: KindText, Noun: "list of HOST:PORT", Auto: true,
		Check: addressesProblem},
		"Addresses of nodes of the cluster, with commas between them, the same on every node. An empty data folder joins the cluster that one of them belongs to. When all of them are empty, the one with the lowest broker.node-id founds the cluster. `auto` is none.",
		func(c *Config) any { return &c.Cluster.Seeds }},
	{"cluster.copy-rate", "unlimited", Domain{Kind: KindSize, Min: int64(MiB),
		Max: int64(16 * GiB), Unlimited: true},
		"Bytes per second at which this node fills new replicas on others; each shard has an equal part. Replicas that vote catch up without a limit. A move ends only if this is more than its partitions are written at.",
		func(c *Config) any { return &c.Cluster.CopyRate }},
	{"cluster.suspect-timeout", "5m", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(30 * Day), Unlimited: true},
		"How long a partition of durability `batch` or `none` waits for all its replicas after a loss of power. Then a majority goes on, and what only the others had kept is lost.",
		func(c *Config) any { return &c.Cluster.SuspectTimeout }},
	{"cluster.force-controller", "auto", Domain{Kind: KindCount, Min: 1, Max: 1<<31 - 1,
		Auto: true},
		"For one surviving node, when most voters of the metadata are lost for good: the `metadata_epoch` that its start logs. If it hears no majority it becomes the only voter, and changes that it has not heard of are lost. With another epoch it does nothing. `auto` is none.",
		func(c *Config) any { return &c.Cluster.ForceController }},
	{"cluster.cert-file", "auto", fileDomain,
		"PEM file with this node's certificate for other nodes, as server and as client, with the common name node-ID. With it nodes speak mutual TLS 1.3 only. `auto` is none.",
		func(c *Config) any { return &c.Cluster.CertFile }},
	{"cluster.key-file", "auto", fileDomain,
		"PEM file with the private key of cluster.cert-file. `auto` is none.",
		func(c *Config) any { return &c.Cluster.KeyFile }},
	{"cluster.ca-file", "auto", fileDomain,
		"PEM file with the authorities of the nodes' certificates, which sign no client's. `auto` is none.",
		func(c *Config) any { return &c.Cluster.CAFile }},
	{"cluster.crl-file", "auto", fileDomain,
		"PEM file with revocation lists of cluster.ca-file. `auto` is none.",
		func(c *Config) any { return &c.Cluster.CRLFile }},

	{"topics.auto-create", "false", Domain{Kind: KindBool},
		"Whether a producer or consumer that names an unknown topic creates it.",
		func(c *Config) any { return &c.Topics.AutoCreate }},
	{"topics.validate-compressed", "false", Domain{Kind: KindBool},
		"Whether compressed batches are opened and their records checked. Default of the topic key compression.validate.",
		func(c *Config) any { return &c.Topics.ValidateCompressed }},
	{"topics.timestamp-type", "create", Domain{Kind: KindChoice, Choices: timestampTypes},
		"Whose clock a record's timestamp is. Default of the topic key message.timestamp.type.",
		func(c *Config) any { return &c.Topics.TimestampType }},
	{"topics.timestamp-ahead-max", "1h", timestampAheadDomain,
		"How far a producer's timestamp may lie ahead of the broker's clock. Default of the topic key message.timestamp.ahead.max.ms.",
		func(c *Config) any { return &c.Topics.TimestampAheadMax }},

	{"retention.ms", "7d", inMillis(retentionTimeDomain),
		"How long records are kept. Default of the topic key retention.ms.",
		func(c *Config) any { return &c.Retention.Time }},
	{"retention.bytes", "unlimited", retentionBytesDomain,
		"How many bytes of records one partition keeps. Default of the topic key retention.bytes.",
		func(c *Config) any { return &c.Retention.Bytes }},

	{"producer.max-batch-size", "100000", Domain{Kind: KindCount, Min: 1, Max: 1_000_000},
		"Records that one batch may hold.",
		func(c *Config) any { return &c.Producer.MaxBatchSize }},
	{"producer.max-batch-bytes", "1MiB", batchBytesDomain,
		"Largest record batch that is accepted, as it is sent, on any topic. Default and upper bound of the topic key max.message.bytes.",
		func(c *Config) any { return &c.Producer.MaxBatchBytes }},
	{"producer.overload", "delay", Domain{Kind: KindChoice, Choices: overloads},
		"What becomes of a batch for which there is no room in memory: `reject` answers OVERLOADED at once, and the client tries again. `delay` has it wait at the broker until there is room, at most for the request's timeout. `throttle` has batches wait up to 100ms from half of producer.partition-max on, and rejects at all of it. Default of the topic key producer.overload.",
		func(c *Config) any { return &c.Producer.Overload }},
	{"producer.partition-max", "auto",
		Domain{Kind: KindSize, Min: int64(partitionMaxMin), Max: int64(16 * TiB), Auto: true},
		"Bytes of batches that one partition may have in memory before they have reached their durability. One batch is always taken. `auto` is a 32nd of memory.limit, shared by the shards.",
		func(c *Config) any { return &c.Producer.PartitionMax }},
	{"producer.expiry", "7d", Domain{Kind: KindDuration, Min: int64(time.Minute),
		Max: int64(yearsTen)},
		"An idempotent producer silent for so long, while others send to its partition, is forgotten; its retries are no longer recognised. A gap of over an hour in which nobody sends does not count.",
		func(c *Config) any { return &c.Producer.Expiry }},

	{"consumer.max-fetch-messages", "100000", Domain{Kind: KindCount, Min: 1, Max: 10_000_000},
		"Records that one fetch answers at most, whatever it asks for. Batches are never split: the last one may go over.",
		func(c *Config) any { return &c.Consumer.MaxFetchMessages }},
	{"consumer.max-fetch-bytes", "16MiB",
		Domain{Kind: KindSize, Min: int64(4 * KiB), Max: int64(GiB)},
		"Bytes that one fetch answers at most, whatever it asks for. A batch larger than that comes alone.",
		func(c *Config) any { return &c.Consumer.MaxFetchBytes }},
	{"consumer.max-fetch-wait", "30s",
		Domain{Kind: KindDuration, Min: int64(time.Millisecond), Max: int64(time.Hour)},
		"How long a fetch waits for new records at most, whatever it asks for.",
		func(c *Config) any { return &c.Consumer.MaxFetchWait }},

	{"offsets.retention", "7d", Domain{Kind: KindDuration, Min: int64(time.Second),
		Max: int64(yearsTen)},
		"How long what a consumer group has committed is kept after it has had its last member and its last commit.",
		func(c *Config) any { return &c.Offsets.Retention }},

	{"log.level", "info", Domain{Kind: KindChoice,
		Choices: []string{"debug", "info", "warn", "error"}},
		"Least severity that is logged.",
		func(c *Config) any { return &c.Log.Level }},
	{"log.format", "auto", Domain{Kind: KindChoice, Choices: logFormats},
		"How lines are written: `json` is one object each, `text` is for people. `auto` is text on a terminal, else json.",
		func(c *Config) any { return &c.Log.Format }},
	{"metrics.per-topic", "true", Domain{Kind: KindBool},
		"Whether the metrics page has series for each topic.",
		func(c *Config) any { return &c.Metrics.PerTopic }},
}, securityKeys...)

// Keys returns the declarations in the order in which they are listed.
func Keys() []Key { return slices.Clone(keys) }

// KeyNames returns the names of all keys.
func KeyNames() []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key.Name
	}
	return names
}

func keyIndex(name string) int {
	return slices.IndexFunc(keys, func(k Key) bool { return k.Name == name })
}
