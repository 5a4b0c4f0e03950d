package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/origin"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/segment/disk"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// broker is the running process: the shards, the client listener and the admin port.
type broker struct {
	config    *core.Config
	log       *slog.Logger
	logQueue  *logQueue
	clock     core.Clock
	share     descriptors
	memory    brokerMemory
	layout    layout
	dir       *disk.Dir
	drives    *driveProbe
	bucket    *bucket.Driver        // nil on a cluster node without remote.url
	scheduler *background.Scheduler // nil without a bucket
	progress  *startProgress
	node      *loop.Node
	nodes     *peer.Nodes      // nil without a cluster
	kafka     []netio.Listener // the default Kafka listener; empty if it is off
	members   *mail.Views      // nil without a cluster
	probes    mail.Probes
	server    *netio.Server
	security  *security
	admin     *admin.Port

	operators operators
}

// run recovers the data directory, serves until ctx is done, and shuts down cleanly. It returns an
// error if the broker could not start or had to exit.
func run(ctx context.Context, cfg core.Config, log *slog.Logger) error {
	b := &broker{config: &cfg, logQueue: queueOf(log)}
	log = b.keepEvents(log)
	limit, err := descriptorLimit()
	if err != nil {
		return err
	}
	if b.share, err = shareDescriptors(limit, b.config); err != nil {
		return err
	}
	b.share.capConnections(b.config, log)
	if available, err := config.HostMemory(); err == nil {
		if err := checkMemoryFits(cfg, available.Max); err != nil {
			return err
		}
	}
	b.memory = limitMemory(b.config, log)
	go b.memory.keepHeadroom(ctx)
	_, missing := os.Stat(filepath.Join(cfg.Storage.DataDir, "meta"))
	dir, err := disk.Open(cfg.Storage.DataDir, disk.Options{Driver: cfg.Storage.Disk, TrustFUA: cfg.Storage.TrustFUA})
	if err != nil {
		return fmt.Errorf("cannot open the data directory %s: %w", cfg.Storage.DataDir, err)
	}
	defer dir.Close()
	b.dir, b.clock = dir, core.NewSystemClock()
	if errors.Is(missing, os.ErrNotExist) {
		log.Info("created a data directory and preallocated storage.journal-size for each shard",
			"data_dir", cfg.Storage.DataDir, "journal_size", cfg.Storage.JournalSize.String(),
			"shards", cfg.Broker.Shards)
	}
	if b.security, err = openSecurity(b.config, log); err != nil {
		return err
	}
	defer b.security.close()
	if store, err := bucket.Open(b.config); err == nil {
		b.scheduler = loop.NewScheduler(b.config, b.clock)
		bucket.ShareDisk(store, b.config, b.scheduler.Upload)
		b.bucket = bucket.NewDriver(store, &b.config.Remote)
		defer b.bucket.Close()
	} else if !errors.Is(err, bucket.ErrNotConfigured) {
		return err
	}
	if err := b.start(ctx); err != nil {
		stopped := errors.Is(err, loop.ErrStopped)
		if stopped { // a requested shutdown
			err = nil
		}
		err = errors.Join(err, b.stop())
		if stopped && err == nil {
			log.Info("stopped during startup; the next startup will start over")
		}
		return err
	}
	newNotifier().send("READY=1\nSTATUS=ready")
	select {
	case <-ctx.Done():
	case <-b.node.Failed():
	}
	began := time.Now()
	newNotifier().send("STOPPING=1")
	log.Info("stopping")
	if err := b.stop(); err != nil {
		return err
	}
	log.Info("stopped", "stop_ms", time.Since(began).Milliseconds())
	return nil
}

// start opens the admin port first, so that a long recovery can be monitored, and the client
// listener last. Canceling ctx aborts a long startup.
func (b *broker) start(ctx context.Context) error {
	began := time.Now()
	b.layout = layOutThreads(b.config, b.log)
	health := admin.NewHealth(b.alive)
	health.CertificateExpired = b.security.certificates.expired
	if b.config.Cluster.Enabled() {
		health.Cluster = &b.probes
	}
	metrics := newMetricsPage()
	b.operators.losses = admin.OpenLosses(b.dir.FS(), b.log)
	b.progress = newStartProgress(health, b.log)
	go newNotifier().watch(ctx, health.Progress, b.alive)
	admin := admin.New(admin.Options{Config: b.config.Admin, Metrics: metrics, Health: health,
		Log: b.log, Settings: b.config.List(nil), Guard: b.security.guard(),
		Connections: b.share.operators,
		Memory:      b.memory.pool})
	if err := admin.Start(); err != nil {
		return err
	}
	b.admin = admin
	b.log.Info("starting", "admin", admin.Address().String(), "version", core.Version, "data_dir",
		b.config.Storage.DataDir)

	cluster, err := b.cluster()
	if err != nil {
		return err
	}
	options := loop.Options{
		Config: b.config, Disks: loop.NewDirDisks(b.dir, b.log), Clock: b.clock,
		Log: b.log, Lost: b.operators.losses.Add, CPUs: b.layout.shards, SpareCPUs: b.layout.spare, Spin: b.layout.spin,
		Workers: b.layout.workers, Progress: b.progress.note, Stop: ctx.Done(), SegmentFiles: b.share.segmentFiles,
		Cluster: cluster, Memory: b.memory.pool, StateMemory: b.memory.state,
		DecompressBudget: b.memory.pool.Shared(memory.Decompression), Prefault: true, AllowedCPUs: b.layout.allowed,
	}
	if b.bucket != nil {
		options.Bucket, options.Scheduler = b.bucket, b.scheduler
	}
	directory, err := b.checkOrigin()
	if err != nil {
		return err
	}
	options.MayBeImage = directory == origin.Rebooted
	if directory == origin.Copy {
		options.AdoptCopy = b.recordOrigin
	}
	started, err := b.distrustCopy(ctx, cluster)
	if err != nil {
		return err
	}
	node, err := b.startNode(ctx, options)
	if err != nil {
		return err
	}
	started()
	b.memory.node.Store(node)
	if b.node = node; directory == origin.Unrecorded {
		b.recordOrigin()
	} else if directory == origin.Rebooted {
		b.writeOrigin(origin.RecordReboot)
	}
	if err := awaitFirstSnapshots(ctx, node, int(b.config.Broker.Shards)); err != nil {
		return err
	}
	health.WatchCluster(node.Views.Stale)
	b.drives = &driveProbe{data: b.dir.FS(), journal: b.dir.JournalFS(), log: b.log}
	health.WatchDrives(b.drives.problem)
	go b.drives.run(ctx)
	// Journal replay kept up to a tail cache's worth of data on the heap, which would double before
	// the next garbage collection.
	debug.FreeOSMemory()
	if cluster == nil {
		if _, err := b.bindKafka(); err != nil {
			return err
		}
	}
	server, err := netio.NewServer(netio.ServerOptions{
		Config:    b.config,
		Listeners: b.listeners(),
		Security:  &b.security.Security,
		Memory:    b.memory.pool,
		Links:     node.Links, Views: node.Views, Clock: b.clock, Log: b.log,
		CPUs: b.layout.reactors, SharedCPUs: b.layout.shared, AmpleCPU: b.layout.ample,
	})
	if err != nil {
		return err
	}
	if err := server.Start(); err != nil {
		return err
	}
	b.server = server
	go b.layout.isolate(ctx, b.log) // not earlier, because recovery uses every CPU
	go b.layout.keepPinned(ctx, b.log)
	if err := b.security.serve(ctx, server, node.Views); err != nil {
		return err
	}
	if b.config.Network.AdvertisedHost == "" {
		b.log.Warn("network.advertised-host is not set: clients are told the address at which they reach the broker, which is wrong behind a mapped port",
			"host", b.config.Network.Host)
	}
	if err := b.dir.JournalDirectErr(); err != nil {
		b.log.Warn("direct I/O is unavailable; using the page cache, which is slower",
			"reason", "storage.journal-dir: "+err.Error())
	}
	b.warnOfWildcards()
	b.logNamedListeners()
	metrics.show(b.metrics(b.config.Metrics.PerTopic, sampleWait))
	b.serveOperators(time.Since(began))
	b.progress.ready(b.partitions)
	if b.config.Log.Format == core.LogText && forPeople(os.Stderr, core.LogAuto) {
		text := greeting(b.config, addressOf(server.Addresses()), admin.Address().String(),
			addressOf(server.AddressesOf(core.ListenerKafka)), os.Args[0])
		b.logQueue.flush(logFlushWait)
		fmt.Fprint(os.Stderr, text)
		return nil
	}
	fields := []any{"address", addressOf(server.Addresses())}
	if len(b.kafka) > 0 {
		fields = append(fields, "kafka", addressOf(server.AddressesOf(core.ListenerKafka)))
	}
	b.log.Info("ready", append(append(fields, "admin",
		admin.Address().String(), "version", core.Version,
		"node", int(b.config.Broker.NodeID), "cluster", node.Views.Load().ClusterID(), "data_dir",
		b.config.Storage.DataDir,
		"disk", b.dir.Choice().Driver.String(), "shards", b.config.Broker.Shards, "reactors",
		b.config.Broker.Reactors, "memory_limit", b.config.Memory.Limit.String(),
		"start_ms", time.Since(began).Milliseconds(), "extra_flushes", b.dir.AvoidsFUA()),
		b.progress.stageFields()...)...)
	return nil
}

// partitions returns the number of partitions, including those of internal topics.
func (b *broker) partitions() (count int) {
	b.node.Views.Load().TopicsAfter("", func(t *core.Topic) bool {
		count += len(t.Partitions)
		return true
	})
	return count
}

// alive returns an error if the process should be restarted.
func (b *broker) alive() error {
	// The fields are set once, before progress reports that they are ready.
	if !b.progress.served.Load() {
		return nil
	}
	err := errors.Join(b.node.Err(), b.server.Alive(), checkStall("shard", b.node.Stalled()))
	if b.nodes != nil {
		err = errors.Join(err, checkStall("replication thread", b.nodes.Stalled()))
	}
	return err
}

// stallTimeout is how long a shard or a replication thread may be unresponsive. It is generous
// because a restart doesn't help a shard that waits for a slow disk.
const stallTimeout = time.Minute

func checkStall(thread string, stalled time.Duration) error {
	if stalled < stallTimeout {
		return nil
	}
	return fmt.Errorf("a %s has been unresponsive for %v", thread, stalled.Round(time.Second))
}

func (b *broker) metrics(perTopic bool, wait time.Duration) *admin.Metrics {
	var shards []admin.ShardSource
	for i := range b.config.Broker.Shards {
		shards = append(shards, &shardSamples{node: b.node, shard: i, placed: &b.node.Views.Shards, choice: b.dir.Choice(),
			drives: b.drives, clock: b.clock, wait: wait, scrub: b.config.Storage.ScrubInterval})
	}
	return admin.NewMetrics(admin.MetricsOptions{
		Server: b.server, Shards: shards, PerTopic: perTopic, Security: b.security.sample, Remote: b.remoteSample,
		Losses: b.operators.losses, Node: b.nodeSample, MoveWait: moveWait,
	})
}

// handOverMax limits the wait for leadership transfer at shutdown: other nodes may be stopping too.
const handOverMax = 3 * time.Second

// stop completes in-flight requests, then syncs everything. It is also called after a failed
// startup. A failed node exits without responding.
func (b *broker) stop() error {
	began := time.Now()
	if b.progress != nil {
		b.progress.health.Stop()
	}
	timeout := b.config.Broker.ShutdownTimeout
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	failed := b.node != nil && b.node.Err() != nil
	if failed {
		cancel()
	}
	b.operators.stop()
	if b.server != nil {
		if !failed && !b.node.TransferLeaderships(min(handOverMax, timeout/3), b.server.AwaitsAcks) {
			b.log.Warn("some partition leaders could not be transferred to other nodes")
		}
		if err := b.server.Shutdown(ctx); err != nil && !failed {
			b.log.Warn("closed connections that still had requests in flight", "error", err.Error())
		}
	}
	var err error
	if b.node != nil {
		// Syncing gets the remaining time, or a short grace period if none is left.
		err = b.node.Stop(max(timeout-time.Since(began), time.Second))
	}
	if b.operators.losses != nil {
		b.operators.losses.Close()
	}
	if b.admin != nil {
		last, end := context.WithTimeout(context.Background(), time.Second)
		defer end()
		if e := b.admin.Shutdown(last); e != nil {
			b.log.Debug("admin requests were interrupted", "error", e.Error())
		}
	}
	return err
}

// addressOf returns the first address in the form that a local client would use.
func addressOf(addresses []net.Addr) string {
	if len(addresses) == 0 {
		return ""
	}
	return addresses[0].String()
}
