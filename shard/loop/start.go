package loop

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/ring/thread"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/loop/latency"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

// Disks provides the data directory's blocking file system and the shards' disk drivers.
type Disks interface {
	FS() core.FS
	// Driver makes a driver for the calling thread, which is locked to its goroutine.
	Driver(core.Waker) (core.DiskDriver, error)
}

// Options configures a node's shards.
type Options struct {
	Config *core.Config
	Disks  Disks
	Clock  core.Clock
	Log    *slog.Logger
	// CPUs lists the CPU for each shard. nil leaves scheduling to the kernel.
	CPUs []int
	// SpareCPUs are the CPUs that have no pinned thread. It is empty if nothing is pinned.
	SpareCPUs []int
	// AllowedCPUs are all the CPUs that the process may use. It may be nil.
	AllowedCPUs []int
	// Workers is the group that the threads of the worker pool join. If it is nil, they run anywhere.
	Workers *thread.Group
	// Spin says how idle shards wait for work.
	Spin Spin
	// Progress receives startup progress, from several threads. It may be nil.
	Progress func(Progress)
	// Lost is passed to port.Ports, and is called from several threads.
	Lost func(alert, group string, count uint64)
	// SegmentFiles is how many segments each shard keeps open; 0 leaves it to the store.
	SegmentFiles int
	// Memory is the pool that shards borrow from. StateMemory limits their state, and DecompressBudget
	// their workers' memory for decompression. All three may be nil.
	Memory           *memory.Pool
	StateMemory      *ledger.StateMemory
	DecompressBudget *memory.Shared
	// BootID is passed to segment.Options. If it is "", Start uses the host's boot ID.
	BootID string
	// Stop aborts startup when it is closed. It may be nil.
	Stop <-chan struct{}
	// Bucket is nil if the node has no bucket for tiered topics.
	Bucket core.BucketDriver
	// AdoptCopy and MayBeImage are passed to port.RemoteOptions.
	AdoptCopy  func()
	MayBeImage bool
	// Scheduler lets the bucket's driver share the disk with the shards. If it is nil, the node has its own.
	Scheduler *background.Scheduler
	// Cluster is nil on a standalone broker.
	Cluster *Cluster

	// Prefault keeps memory ready for a load. It depends on real time, so simulations leave it off.
	Prefault bool
}

// Cluster holds the additional options of a cluster node.
type Cluster struct {
	// Listeners are where clients and other nodes reach this one, in ascending order of names.
	Listeners []core.Listener
	// Bootstrap turns a standalone broker's data into a new cluster, even though seeds are
	// configured.
	Bootstrap bool
	// Connect starts the connections to other nodes. Startup then waits for the cluster.
	Connect func(*Node, *mail.Nodes) error
	// Disconnect closes them, after the shards have stopped and before shared memory is freed.
	Disconnect func()
	// RenewInterval is how often the node renews its start token, which lets the cluster detect an
	// old copy of the data directory (see core.History). 0 selects the default.
	RenewInterval time.Duration
	// Probes is where the node reports to the health probes. It may be nil.
	Probes *mail.Probes
	// DistrustUntil is passed to port.Cluster.
	DistrustUntil int64
}

// ErrStopped is returned by an aborted startup. The next startup begins from scratch.
var ErrStopped = errors.New("stopped while starting")

// Progress describes how far startup has come.
type Progress struct {
	Shard      core.ShardID
	Stage      string // "journal", "metadata", "partitions", "ready"
	Partitions int    // opened so far on this shard
	Total      int
}

// Start recovers the data directory and returns once the node is serving: every partition that can
// be opened is open, and the first view is published. A node that must first fetch or migrate its metadata
// does that in a startup of its own.
func Start(o Options) (*Node, error) {
	n, err := start(o)
	if errors.Is(err, metadata.ErrRecovered) {
		n, err = start(o)
	}
	if err != nil || !n.migrating {
		return n, err
	}
	if err := n.Stop(o.Config.Broker.ShutdownTimeout); err != nil {
		return nil, fmt.Errorf("cannot restart after migrating the data: %w", err)
	}
	return start(o)
}

func start(o Options) (*Node, error) {
	n := newNode(o)
	n.parallelFor = ParallelFor
	n.options.BootID = cmp.Or(o.BootID, bootID())
	if err := n.openDataDir(nil); err != nil {
		return nil, err
	}
	for range o.Config.Broker.Shards {
		waker, err := ring.NewWaker()
		if err != nil {
			n.release()
			return nil, err
		}
		n.wakers = append(n.wakers, waker)
	}
	if err := n.wire(); err != nil {
		n.release()
		return nil, err
	}
	n.pool = NewPool(WorkersFor(runtime.NumCPU()), o.Workers)
	if err := n.launch(); err != nil {
		return nil, err
	}
	n.renewing.Go(n.renewJournalToken)
	go n.pauses.Run(n.finished)
	return n, nil
}

func newNode(o Options) *Node {
	var clock *core.ClusterClock
	if o.Cluster != nil {
		clock = &core.ClusterClock{Machine: o.Clock, SkewMax: o.Config.Cluster.ClockSkewMax}
		o.Clock = clock
	}
	if o.Scheduler == nil {
		o.Scheduler = NewScheduler(o.Config, o.Clock)
	}
	spacing := int64(segment.IdleWaitNanosMax)
	if o.Config.Broker.OptimizeFor == core.OptimizeLatency {
		spacing = 0
	}
	return &Node{
		options: o, clock: clock, Views: &mail.Views{}, failed: make(chan struct{}),
		finished: make(chan struct{}),
		pauses:   latency.NewPauseDetector(o.Clock), slowAcks: latency.NewReporter(o.Log),
		budget: planBudget(o.Config), slots: core.PlanRings(o.Config),
		topicIDs: randomTopicID, spacing: spacing,
	}
}

// openDataDir opens or creates the data directory. random generates its identity, and nil selects
// crypto/rand.
func (n *Node) openDataDir(random io.Reader) error {
	dataDir, err := n.openDirs(random)
	if err != nil {
		return fmt.Errorf("cannot open the data directory: %w", err)
	}
	n.dataDir, n.ClusterID, n.DirectoryID = dataDir, dataDir.ClusterID, dataDir.DirectoryID
	if n.options.Cluster != nil {
		if err := dataDir.RaiseLevel(core.LevelCluster); err != nil {
			return fmt.Errorf("cannot upgrade the data directory to %v: %w", core.LevelCluster, err)
		}
	}
	if n.level, err = format.ReadLevel(n.options.Disks.FS()); err != nil {
		return fmt.Errorf("cannot open the data directory: %w", err)
	}
	return nil
}

// wire creates the rings and arenas between all threads. The wakers must already exist.
func (n *Node) wire() error {
	shards, reactors := n.options.Config.Broker.Shards, n.options.Config.Broker.Reactors
	n.loops = make([]*Loop, shards)
	for reactor := range reactors {
		shares, err := n.reserveIngest(reactor)
		if err != nil {
			return fmt.Errorf("cannot reserve memory for batches: %w", err)
		}
		links := make([]*mail.Link, shards)
		for i := range links {
			links[i] = &mail.Link{
				Requests:  ring.NewSPSC[mail.Request](n.slots.Requests),
				Responses: ring.NewSPSC[mail.Response](n.slots.Responses),
				Arena:     shares[i],
			}
			links[i].Shard = inlineKicker{n.wakers[i], &n.loops[i], links[i].Requests}
		}
		n.Links = append(n.Links, links)
	}
	n.messages = make([][]*ring.SPSC[mail.Message], shards)
	for from := range n.messages {
		n.messages[from] = make([]*ring.SPSC[mail.Message], shards)
		for to := range shards {
			if from != to {
				n.messages[from][to] = ring.NewSPSC[mail.Message](n.slots.BetweenShards)
			}
		}
	}
	if n.options.Cluster != nil {
		return n.wireNodes()
	}
	return nil
}

// launch starts the threads in lockstep: all replay their journals, one recovers the metadata, all
// open their partitions, and all serve.
func (n *Node) launch() error {
	shards := n.options.Config.Broker.Shards
	steps := newSteps(shards)
	for i := range shards {
		n.threads.Add(1)
		go n.thread(core.ShardID(i), steps)
	}
	go func() {
		n.threads.Wait()
		close(n.finished)
	}()
	err := n.bringUp(steps)
	if err != nil {
		n.fail(err)
		steps.abandon()
		n.mu.Lock() // a shard may still be starting; it will find the gates closed
		for _, l := range n.loops {
			if l != nil {
				l.stop(0) // without waiting for its work
			}
		}
		n.mu.Unlock()
		<-n.finished
		n.pool.Close()
		n.release()
	}
	return err
}

func (n *Node) bringUp(steps *steps) error {
	if err := steps.wait(n.options.Stop); err != nil { // journals replayed, metadata recovered
		return err
	}
	metadata, err := n.afterRecovery()
	if err != nil {
		return err
	}
	steps.metadata = metadata
	steps.open(stepPartitions)
	if err := steps.wait(n.options.Stop); err != nil { // partitions open, stores started
		return err
	}
	n.afterOpening()
	if err := n.connect(); err != nil {
		return err
	}
	steps.open(stepServe)
	// Wait until every shard has run its first turns and the node is registered.
	return steps.wait(n.options.Stop)
}

// connect starts the connections to other nodes, in a cluster.
func (n *Node) connect() error {
	if n.options.Cluster == nil {
		return nil
	}
	home := n.loops[core.ShardOf(core.MetadataPartition, len(n.loops))].machine
	status := home.Metadata().Status()
	n.Starts, n.History = status.Start, status.History
	err := n.options.Cluster.Connect(n, n.nodes)
	n.connected = err == nil
	return err
}

// recoveredMetadata returns a copy of the metadata that the shards' threads can read concurrently.
func (n *Node) recoveredMetadata() *cluster.Metadata {
	metadata := n.loops[core.ShardOf(core.MetadataPartition, len(n.loops))].machine.Metadata().State().Clone()
	for _, configErr := range metadata.ConfigErrors() {
		n.options.Log.Warn("ignoring a stored topic setting that is no longer valid",
			"fault", configErr.Error())
	}
	metadata.View() // build the view now, before the shards' threads share it
	return metadata
}

// afterRecovery runs between journal replay and opening the partitions. It returns the metadata,
// decides each partition's shard, and quarantines partitions that the metadata does not know. A startup
// that migrates needs none of that.
func (n *Node) afterRecovery() (*cluster.Metadata, error) {
	home := n.loops[core.ShardOf(core.MetadataPartition, len(n.loops))].machine
	if n.migrating = home.Metadata().Migrating(); n.migrating {
		return nil, nil
	}
	metadata := n.recoveredMetadata()
	stores := make([]*segment.Store, len(n.loops))
	for i, l := range n.loops {
		stores[i] = l.machine.Store
	}
	owners, err := segment.FindOwners(stores)
	if err != nil {
		return nil, err
	}
	home.PlaceAll(metadata, owners)
	if home.Metadata().Status().Recovering {
		n.nodes.Recovering = true
		return metadata, nil
	}
	n.level = max(n.level, core.LevelFloor) // meta/level lags after a migration, and in a new directory
	if home.Metadata().Status().Recovered {
		for _, l := range n.loops {
			l.machine.Store.MarkAllSuspect()
		}
	}
	return metadata, n.cleanUpPartitionDirs(metadata)
}

// recovering reports whether the node is recovering its metadata. Such a startup does nothing but
// fetch the metadata from the other nodes.
func (n *Node) recovering() bool { return n.nodes != nil && n.nodes.Recovering }

// afterOpening runs once all shards have opened their partitions, before any of them serves.
func (n *Node) afterOpening() {
	for _, l := range n.loops {
		l.machine.KeepPlaces()
	}
	slices.SortFunc(n.Unavailable, func(a, b error) int {
		return cmp.Compare(a.Error(), b.Error())
	})
	for _, err := range n.Unavailable {
		n.options.Log.Error("a partition is unavailable, because it cannot be opened", "error", err)
	}
}

// cleanUpPartitionDirs removes the directories of deleted partitions and quarantines those of
// unknown ones.
func (n *Node) cleanUpPartitionDirs(metadata *cluster.Metadata) error {
	var deleted []string
	_, err := n.dataDir.QuarantineDirs(n.parallelFor, func(topic core.TopicID,
		number core.PartitionNumber, id core.PartitionID) bool {
		if id == core.MetadataPartition || topic == (core.TopicID{}) {
			return topic == core.TopicID{} && (id == 0 || id == core.MetadataPartition)
		}
		if id == 0 { // a directory without a segment was never written to
			t := metadata.View().TopicByID(topic)
			return t != nil && int(number) < len(t.Partitions)
		}
		t, actual, state := metadata.Partition(id)
		if state == cluster.PartitionDeleted {
			deleted = append(deleted, format.PartitionDir(topic, number))
			return true
		}
		return state == cluster.PartitionLive && t.ID == topic && actual == number
	})
	if err != nil {
		return fmt.Errorf("cannot scan for directories of unknown partitions: %w", err)
	}
	for _, dir := range deleted {
		if err := n.options.Disks.FS().RemoveAll(dir); err != nil {
			return fmt.Errorf("cannot remove the directory of a deleted partition: %w", err)
		}
	}
	return nil
}

func (n *Node) progress(p Progress) {
	if n.options.Progress != nil {
		n.options.Progress(p)
	}
}
