package shardtest

import (
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
)

// DataDir is a node's in-memory data directory.
type DataDir struct {
	FS  *mem.FS
	dir *datadir.Dir
}

// Disk is one shard's driver for a DataDir.
type Disk struct {
	Dir    *DataDir
	shard  core.ShardID
	driver *mem.Driver
	ops    []*core.DiskOp
	null   *nullDisk // if set, used instead of driver
}

// seeded is a deterministic random source, so that salts are the same in every run.
type seeded struct{ r *rand.Rand }

func (s seeded) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(s.r.Uint32())
	}
	return len(p), nil
}

// OpenDisks opens a data directory and returns a Disk for each shard.
func OpenDisks(t testing.TB, fs *mem.FS, shards int) []*Disk {
	f := &DataDir{FS: fs}
	var err error
	f.dir, err = datadir.Open(fs, datadir.Options{
		Shards: shards, JournalFileBytes: datadir.JournalFileBytesMin,
		JournalBytes: 8 * datadir.JournalFileBytesMin,
		Rand:         seeded{rand.New(rand.NewPCG(1, 2))},
	})
	must(t, err)
	var disks []*Disk
	for i := range shards {
		disks = append(disks, &Disk{Dir: f, shard: core.ShardID(i),
			ops: make([]*core.DiskOp, 64)})
	}
	return disks
}

func (d *Disk) open(n *Node, workers core.Workers) *segment.Store {
	d.driver = d.Dir.FS.Driver(mem.DriverOptions{})
	disk := core.Disk(d.driver)
	options := n.Store
	options.FreeBytesLow, options.FreeBytesHigh = 1, 2
	options.Failover = clustered
	if n.null != nil {
		d.null = n.null.disk
		disk = d.null
		options.CacheBytes = nullDiskCacheBytes
	}
	store, err := segment.OpenStore(d.Dir.dir, d.shard, segment.Ports{
		Replicas: replica.Standalone{}, Disk: disk, FS: d.Dir.FS, Clock: n.Clock, Workers: workers,
		Slabs: n.slabs(),
	}, options)
	must(n.T, err)
	return store
}

// Reap completes the finished operations, and reports whether there were any.
func (d *Disk) Reap(m *shard.Machine) bool {
	if d.null != nil {
		return d.null.reap(m) > 0
	}
	n := d.driver.Reap(d.ops)
	for _, op := range d.ops[:n] {
		m.Complete(op)
	}
	return n > 0
}

// Pending reports whether operations are in flight.
func (d *Disk) Pending() bool { return d.driver.Pending() > 0 }

// Crash simulates a power loss and restarts the node. options decides what happens to data that was
// not durable.
func (n *Node) Crash(seed uint64, options mem.CrashOptions) {
	n.T.Helper()
	n.Restart(n.Disks[0].Dir.FS.Crash(seed, options))
}

// Restart starts the node on a file system.
func (n *Node) Restart(fs *mem.FS, change ...func(*port.Options)) {
	n.T.Helper()
	shards := len(n.Machines)
	clear(n.incoming)
	n.View, n.Held = nil, false
	n.Disks = OpenDisks(n.T, fs, shards)
	n.Start(shards, change...)
}

// Stop ends the node cleanly.
func (n *Node) Stop() {
	n.T.Helper()
	for _, m := range n.Machines {
		m.Stop()
	}
	for range 10_000 {
		n.Turn()
		stopped := true
		for _, m := range n.Machines {
			stopped = stopped && m.Stopped()
		}
		if stopped {
			return
		}
	}
	n.T.Fatal("the node does not stop")
}
