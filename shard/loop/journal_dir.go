package loop

import (
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/segment/blockdev"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
)

// startupSleep returns the function with which startup waits for the disk, or nil if the disk is simulated.
func (n *Node) startupSleep() func(nanos int64) {
	if _, local := n.options.Disks.(DirDisks); !local {
		return nil
	}
	return func(nanos int64) { time.Sleep(time.Duration(nanos)) }
}

// openDirs opens the data directory and, on a real file system, its journal directory.
func (n *Node) openDirs(random io.Reader) (*datadir.Dir, error) {
	config := n.options.Config
	o := datadir.Options{
		Shards: config.Broker.Shards, JournalBytes: int64(config.Storage.JournalSize),
		JournalFileBytes: int64(config.Storage.JournalFileSize), JournalDir: config.Storage.JournalDir,
		FreeBytesMin: int64(config.Storage.MinFree), Log: n.options.Log, Rand: random, Sleep: n.startupSleep(),
	}
	local, ok := n.options.Disks.(DirDisks)
	if !ok {
		return datadir.Open(n.options.Disks.FS(), o)
	}
	var err error
	if o.Path, err = filepath.Abs(config.Storage.DataDir); err != nil {
		return nil, err
	}
	if o.JournalDir != "" {
		if o.JournalDir, err = filepath.Abs(o.JournalDir); err != nil {
			return nil, err
		}
	}
	o.OpenJournalDir = local.Dir.OpenJournalDir
	dataDir, err := datadir.Open(local.FS(), o)
	if err != nil {
		return nil, err
	}
	return dataDir, local.Dir.UseJournalDir(dataDir.JournalDir(), format.LayoutDir(dataDir.Layout()))
}

// journalSharesDrive reports whether the node has a journal directory on the drive of its data directory.
func (n *Node) journalSharesDrive() bool {
	storage := &n.options.Config.Storage
	return storage.JournalDir != "" &&
		blockdev.ShareDrive(os.DirFS("/"), blockdev.Of(storage.JournalDir), blockdev.Of(storage.DataDir))
}

// A running node keeps replacing the token that ties its journal directory to its data directory. After a
// crash, a copy of either one with an earlier token is rejected.
const (
	// journalTokenInterval is how often the token is replaced while no shard writes to disk.
	journalTokenInterval = time.Minute
	// journalTokenIntervalBusy is how often the token is replaced while shards write to disk. A new token
	// takes 13 fsyncs, so a much shorter interval would delay commits.
	journalTokenIntervalBusy = 5 * time.Second
)

// renewJournalToken runs until the shards have ended. It bypasses the disk scheduler, because a delay
// would let an older copy of the journal pass as current.
func (n *Node) renewJournalToken() {
	if n.dataDir.JournalDir() == "" {
		return
	}
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var age time.Duration // of the token
	var covered uint64    // the bytes that were written before the token
	for {
		select {
		case <-n.finished:
			return
		case <-ticker.C:
		}
		age += time.Second
		written := n.writtenBytes()
		if age < journalTokenIntervalBusy || age < journalTokenInterval && written == covered {
			continue
		}
		age, covered = 0, written
		if err := n.dataDir.RenewJournalToken(false); err != nil {
			n.options.Log.Warn("cannot update the journal directory's token; will retry", "error", err)
		}
	}
}

// writtenBytes returns the bytes that all shards have written to their journals and segments.
func (n *Node) writtenBytes() (sum uint64) {
	for _, l := range n.loops {
		sum += l.writtenBytes.Load()
	}
	return sum
}
