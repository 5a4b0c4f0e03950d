package config

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
)

// storedShards returns the shard count of a data directory, without locking or changing it. It returns 0
// if the directory is new or unreadable. Startup reports an unreadable one when it opens it.
func storedShards(path string) int {
	dir, err := posix.OpenDir(path, posix.DirOptions{})
	if err != nil {
		return 0
	}
	defer dir.Close()
	id, _, err := format.ReadIdentity(dir.FS())
	if err != nil {
		return 0
	}
	layout, err := format.ReadLayout(dir.FS(), id)
	if err != nil {
		return 0
	}
	return len(layout.Journals)
}

// LogKeptShards tells the operator if broker.shards=auto would give a new data directory more shards, or
// if the machine has too few CPUs for the directory's count.
func (l *Loaded) LogKeptShards(log *slog.Logger) {
	if l.Config.Broker.Shards < l.newShards {
		log.Info("the data directory keeps its shard count, although this machine can run more; set broker.shards to raise it",
			"shards", l.Config.Broker.Shards, "suggested", l.newShards)
	} else if b := &l.Config.Broker; b.Shards > l.newShards && b.Shards+b.Reactors > l.cpus {
		log.Warn("the data directory keeps its shard count, although this machine has too few CPUs for it; set broker.shards to lower it",
			"shards", b.Shards, "suggested", l.newShards, "cpus", l.cpus)
	}
}
