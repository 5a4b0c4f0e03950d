package loop

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/ring/thread"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/loop/latency"
	"github.com/pulsemq/pulsemq/shard/port"
)

// thread runs one shard from recovery to shutdown.
func (n *Node) thread(id core.ShardID, steps *steps) {
	defer n.threads.Done()
	thread.Own(thread.Shard, int(id))
	if cpus := n.options.CPUs; int(id) < len(cpus) {
		if err := thread.Pin(cpus[id]); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			n.options.Log.Warn("cannot pin a shard to a CPU", "shard", int(id), "error", err)
		}
	}
	loop, err := n.open(id)
	if err != nil {
		steps.done(err)
		return
	}
	for _, memory := range loop.memory {
		defer closeMemory(memory)
	}
	defer thread.ReportPanic()
	n.mu.Lock()
	n.loops[id] = loop
	n.mu.Unlock()
	steps.done(nil)
	if steps.await(stepPartitions) {
		err = n.openPartitions(loop, steps.metadata, steps.abandoned)
		steps.done(err)
	}
	if err == nil && steps.await(stepServe) {
		err = n.serve(loop, steps)
	}
	if err != nil {
		n.fail(err)
	}
	if err := loop.close(); err != nil {
		n.options.Log.Warn("cannot close a shard's disk driver", "shard", int(id), "error", err)
	}
}

// open recovers the shard's journal, and the metadata if this shard owns it.
func (n *Node) open(id core.ShardID) (*Loop, error) {
	defer thread.ReportPanic()
	config := n.options.Config
	n.progress(Progress{Shard: id, Stage: "journal"})
	driver, err := n.options.Disks.Driver(n.wakers[id])
	if err != nil {
		return nil, fmt.Errorf("shard %d: cannot open the disk driver: %w", id, err)
	}
	n.placeKernelWorkers(id, driver)
	memory, err := arena.NewLocal(n.budget.Local)
	if err != nil {
		_ = driver.Close()
		return nil, fmt.Errorf("shard %d: cannot reserve memory: %w", id, err)
	}
	reads, err := arena.NewLocal(max(n.budget.Reads, readsMin))
	if err != nil {
		closeMemory(memory)
		_ = driver.Close()
		return nil, fmt.Errorf("shard %d: cannot reserve memory for reads: %w", id, err)
	}
	memory.KeepReserve()
	n.yieldToHeap(memory, reads)
	n.mu.Lock()
	n.locals = append(n.locals, memory, reads)
	n.mu.Unlock()
	workers := n.pool.Workers(n.wakers[id])
	disk := &diskQueue{driver: driver}
	store, err := segment.OpenStore(n.dataDir, id, segment.Ports{
		Disk: disk, FS: n.options.Disks.FS(), Clock: n.options.Clock, Workers: workers,
		Slabs: memory, ReadSlabs: reads, Log: n.options.Log, Replicas: replica.Standalone{},
		Scheduler: n.options.Scheduler,
		ShardOf:   func(id core.PartitionID) core.ShardID { return n.Views.Shards.Shard(id, config.Broker.Shards) },
		Level: func() core.Level {
			if view := n.Views.Load(); view != nil {
				return view.Level()
			}
			// A restarted node follows its leaders before it has a view. A startup that migrates never has one.
			return n.level
		},
	}, n.storeOptions())
	if err != nil {
		_ = driver.Close()
		return nil, fmt.Errorf("shard %d: cannot recover the journal: %w", id, err)
	}
	shards, reactors := config.Broker.Shards, config.Broker.Reactors
	links, in := make([]*mail.Link, reactors), make([]*ring.SPSC[mail.Message], shards)
	for i := range links {
		links[i] = n.Links[i][id]
	}
	for from := range in {
		in[from] = n.messages[from][id]
	}
	out := newOutlet(links, n.messages[id], n.wakers, n.Views)
	out.intercept = n.intercept
	out.node, out.shard, out.nodes = config.Broker.NodeID, id, n.nodes
	ports := port.Ports{
		Clock: n.options.Clock, Workers: workers, Slabs: memory, Out: out,
		View: n.Views.Load, Shards: &n.Views.Shards, TopicIDs: n.topicIDs, Log: n.options.Log,
		RaiseLevel: n.dataDir.RaiseLevel, Lost: n.options.Lost, Usage: &n.usage,
	}
	if n.nodes != nil {
		out.peers = newPeerLinks(link.Address{Node: out.node, Shard: id}, n.nodes, &out.handoff, n.options.Log)
		ports.Members, ports.Links = &n.nodes.Members, out.peers
		ports.ClusterClock, ports.SetStale, ports.SetExited = n.clock, n.Views.SetStale, n.Views.SetExited
		ports.SetSilent, ports.SetAhead, ports.SetQuorum = n.Views.SetSilent, n.Views.SetAhead, n.Views.SetQuorum
		if id == 0 {
			out.peers.setConnected = func(node core.NodeID, connected bool) {
				n.Views.SetConnected(node, connected, n.options.Clock.Monotonic())
			}
		}
	}
	loop := &Loop{
		id: id, driver: driver, disk: disk, waker: n.wakers[id], workers: workers,
		memory: []*arena.Local{memory, reads}, clock: n.options.Clock,
		links: links, messages: in, out: out,
	}
	options := n.machineOptions(id)
	n.connectBucket(loop, &ports, options.Remote.MemoryBytes)
	m := shard.New(store, ports, options)
	loop.machine = m
	loop.latency = latency.NewTracker(m, n.pauses, n.slowAcks)
	if n.options.Prefault {
		n.prefault(loop, memory)
	}
	loop.owner.Lock()
	if loop.spin = n.options.Spin; loop.spin != SpinNever {
		loop.spinner.Limit = ring.SpinMax
	}
	if core.ShardOf(core.MetadataPartition, shards) == id {
		n.progress(Progress{Shard: id, Stage: "metadata"})
		if err := m.OpenMetadata(); err != nil {
			_ = driver.Close()
			return nil, err
		}
	}
	return loop, nil
}

func randomTopicID() (id core.TopicID) {
	_, _ = rand.Read(id[:]) // crypto/rand does not fail: it ends the process instead
	return id
}

func (n *Node) storeOptions() segment.Options {
	storage := &n.options.Config.Storage
	scrub := int64(storage.ScrubInterval)
	if scrub == math.MaxInt64 {
		scrub = -1
	}
	return segment.Options{
		ScrubBytesPerSecond: int64(storage.ScrubRate) / int64(n.options.Config.Broker.Shards),
		JournalSharesDrive:  n.journalSharesDrive(),
		SerialJournalScan:   n.options.Cluster != nil, // other nodes serve meanwhile
		Failover:            n.options.Cluster != nil,
		ScrubNanos:          scrub,
		CacheBytes:          n.budget.Cache, OpenFiles: n.options.SegmentFiles,
		FreeBytesLow: int64(storage.MinFree), FlushBytes: int64(storage.FlushBytes),
		Sleep:    n.startupSleep(),
		Parallel: n.parallelFor, RetainNanos: int64(storage.RetentionInterval),
		CompactNanos:   int64(storage.CompactionInterval),
		ClockJumpNanos: int64(storage.ClockJumpMax),
		LingerNanos:    parkBusyMax,
		SpacingNanos:   n.spacing,
		BurstBytes:     n.budget.Burst,
		BurstNanos: int64(min(n.options.Config.Durability.BurstTime,
			n.options.Config.Broker.ShutdownTimeout/4)),
		BootID: n.options.BootID,

		HistoryBytes:     n.budget.History,
		CompactionMemory: n.options.Memory.Budget(memory.Compaction),
		Decompress:       n.options.DecompressBudget,
		RecoveryBytes:    int64(n.budget.Recovery),
	}
}

func (n *Node) machineOptions(id core.ShardID) port.Options {
	c := n.options.Config
	o := port.Options{
		Shard: id, Shards: c.Broker.Shards, Reactors: c.Broker.Reactors, MemoryBytes: n.budget.Hold,
		BalanceShards:  c.Broker.BalanceShards,
		ScheduleBytes:  n.budget.schedule,
		PartitionBytes: int64(c.Producer.PartitionMax),
		FetchBytesMax:  int(c.Consumer.MaxFetchBytes), FetchRecordsMax: c.Consumer.MaxFetchMessages,
		FetchWaitMax:    c.Consumer.MaxFetchWait,
		BatchRecordsMax: c.Producer.MaxBatchSize, ProducerExpiry: c.Producer.Expiry,
		OffsetsRetention:      c.Offsets.Retention,
		OffsetsFollowMessages: c.Offsets.Retention == 0,
		TransactionTimeoutMax: c.Transactions.TimeoutMax,
		ForwardTime:           n.forwardTime(),
		NoExtraAttempts:       !c.Topics.ExtraAttempts,
		PatternsMatchDead:     c.Topics.PatternsMatchDead,
		StopSchedules:         c.Security.StopSchedules,
		Remote: port.RemoteOptions{MemoryBytes: max(int64(c.Remote.Memory)/int64(c.Broker.Shards),
			int64(core.RemoteMemoryPerShardMin)), VerifyInterval: c.Remote.VerifyInterval,
			SweepInterval: c.Remote.SweepInterval, AdoptCopy: n.options.AdoptCopy, MayBeImage: n.options.MayBeImage},
		DirectoryID: n.dataDir.DirectoryID,
		Rules: cluster.Rules{
			Node: c.Broker.NodeID, PartitionsDefault: uint32(c.Partitions.DefaultCount),
			ReplicasDefault: uint16(c.Replication.Factor),
		},
		Metadata: cluster.Options{ClusterID: n.dataDir.ClusterID, Defaults: c.TopicDefaults()},
	}
	n.limitHeap(&o)
	if n.adjust != nil {
		n.adjust(&o)
	}
	if joined := n.options.Cluster; joined != nil {
		o.Cluster = &port.Cluster{Seeds: len(c.Cluster.SeedList()), Listeners: joined.Listeners,
			RenewInterval: joined.RenewInterval,
			Rack:          c.Broker.Rack, ForceController: uint64(c.Cluster.ForceController)}
		o.Cluster.DistrustUntil = joined.DistrustUntil
		o.Cluster.Timing = c.Cluster.FailureTiming()
		o.Cluster.RebuildAfter = c.Cluster.RebuildAfter
		o.Cluster.DemoteSlowNodes = c.Cluster.DemoteSlowNodes
		o.Cluster.BootstrapIfEmpty = c.Cluster.BootstrapIfEmpty
		o.Cluster.Probes = cmp.Or(joined.Probes, new(mail.Probes))
		if joined.Bootstrap { // the seeds are empty, so there is nothing to join or to recover from
			o.Cluster.Seeds = 0
		}
		// A node whose only seed is itself might have the only copy of the metadata, so it must not
		// try to recover the metadata from other nodes.
		hasPeers := slices.ContainsFunc(c.Cluster.SeedList(), func(seed string) bool {
			return seed != c.Cluster.Advertised && seed != c.Cluster.Listen
		})
		o.Cluster.MayRecover = hasPeers && !joined.Bootstrap && n.level >= core.LevelSafeguards
		o.Cluster.Limits.SuspectTimeout = c.Cluster.SuspectTimeout
		o.Cluster.Limits.CopyRate = int64(c.Cluster.CopyRate) / int64(c.Broker.Shards)
	}
	return o
}

// openBatchSize is how many partitions are opened between progress reports. Their files are fsynced
// together.
const openBatchSize = 256

// openPartitions opens the shard's partitions. A partition that cannot be opened is reported and
// returns PARTITION_UNAVAILABLE, while the others serve.
func (n *Node) openPartitions(l *Loop, metadata *cluster.Metadata, abandoned func() bool) error {
	if n.recovering() {
		return l.machine.ServeWithoutPartitions()
	}
	if n.migrating {
		return l.machine.ServeMigration()
	}
	mine := l.machine.Placements(metadata)
	for done := 0; done < len(mine); {
		if abandoned() {
			return ErrStopped
		}
		some := mine[done:min(done+openBatchSize, len(mine))]
		l.machine.Open(some, func(err error) {
			n.mu.Lock()
			n.Unavailable = append(n.Unavailable, err)
			n.mu.Unlock()
		})
		done += len(some)
		n.progress(Progress{Shard: l.id, Stage: "partitions", Partitions: done, Total: len(mine)})
	}
	return l.machine.Serve(func(id core.PartitionID) bool {
		_, _, state := metadata.Partition(id)
		return state != cluster.PartitionUnknown
	})
}

// serve takes turns until the shard stops. The first ones register the node.
func (n *Node) serve(l *Loop, steps *steps) error {
	err := l.machine.Boot()
	for err == nil && !l.machine.Ready() && !l.stopping.Load() {
		var worked bool
		if worked, err = l.turn(); err == nil && !worked && !l.machine.Busy() {
			err = l.park()
		}
	}
	steps.done(err)
	if err != nil {
		return err
	}
	if !n.migrating {
		n.progress(Progress{Shard: l.id, Stage: "ready"})
	}
	return l.run()
}
