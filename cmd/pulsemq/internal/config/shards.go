package config

import (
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
