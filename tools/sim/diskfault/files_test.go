package diskfault

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func (t *topic) dir() string { return format.PartitionDir(core.TopicID(t.id), 0) }

// files returns the paths of the files in a directory that have an extension, in ascending order.
func (r *run) files(n *world.Node, dir, extension string) (paths []string) {
	r.unwatched(func() {
		entries, err := n.Files.List(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			r.must(err)
		}
		for _, e := range entries {
			if path.Ext(e.Name) == extension {
				paths = append(paths, path.Join(dir, e.Name))
			}
		}
	})
	return paths
}

// printFiles adds the files under a directory to the trace.
func printFiles(n *world.Node, dir string) {
	entries, _ := n.Files.Kill(0).List(dir)
	for _, e := range entries {
		if name := path.Join(dir, e.Name); e.IsDir {
			printFiles(n, name)
		} else {
			fmt.Printf("%v has %s, %d bytes\n", n, name, e.Size)
		}
	}
}

func (r *run) segments(n *world.Node, t *topic) []string {
	return r.files(n, t.dir(), format.LogExtension)
}

// storedRecords returns the records in a node's files, without the help of its broker.
func (r *run) storedRecords(n *world.Node, t *topic) (records []record, err error) {
	id, files := r.partitionID(t), n.Files.Kill(0)
	_, err = inspect.Export(files, files, inspect.ExportOptions{Partition: id}, func(b proto.Batch) error {
		records = r.appendRecords(records, b, 0)
		return nil
	})
	return records, err
}

// impair gives a node's disk a lasting condition, such as a bad sector or a small size, in place of any earlier one.
func (r *run) impair(n *world.Node, apply func(*mem.FS)) {
	n.Files.ClearFaults()
	n.Files.SetCapacity(1 << 50)
	r.conditions[n] = apply
	apply(n.Files)
}

func (r *run) repair(n *world.Node) { r.impair(n, func(*mem.FS) {}) }

// limitSpace leaves a node's disk some free space.
func (r *run) limitSpace(n *world.Node, free int64) (apply func(*mem.FS)) {
	total, available, err := n.Files.Kill(0).Space()
	r.must(err)
	return func(files *mem.FS) { files.SetCapacity(total - available + free) }
}

const unlimitedSpace = 1 << 40

// denyFiles keeps a node from opening a topic's files and its list of corrupt offsets. It also leaves its disk some free space.
func (r *run) denyFiles(n *world.Node, t *topic, free int64) {
	limit := r.limitSpace(n, free)
	r.impair(n, func(files *mem.FS) {
		limit(files)
		files.Inject(&mem.Fault{Kind: core.DiskOpen, Path: t.dir() + "/*", Err: syscall.EACCES, Count: -1})
		files.Inject(&mem.Fault{Kind: core.DiskOpen, Path: format.CorruptionPath(0), Err: syscall.EACCES, Count: -1})
	})
}

// removeFiles deletes a topic's files of one kind on a node that is down.
func (r *run) removeFiles(n *world.Node, t *topic, extension string) {
	for _, name := range r.files(n, t.dir(), extension) {
		r.must(n.Files.Remove(name))
	}
	r.must(n.Files.SyncDir(t.dir()))
}
