package fault

import (
	"bytes"
	"errors"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// corruptMetadata ends a node and corrupts a byte in its metadata log. The node must come back with its
// partitions, and no checker is relaxed for it.
func (c *Injector) corruptMetadata(n *world.Node) {
	c.whileDown(n, func() {
		if c.flipMetadata(n); c.Seed%2 == 0 {
			c.overwriteMetadataHeaders(n)
		}
	})
}

// whileDown stops or kills a node once the cluster is at rest, and changes its files before it restarts.
func (c *Injector) whileDown(n *world.Node, change func()) {
	c.Once(client.AtRest, func() {
		clean := c.Chance(2)
		n.KeptDown = true
		c.Changes++
		c.Every(5e6, func() bool {
			if clean && n.State != world.NodeDown {
				n.Stop()
				return true
			}
			n.Kill()
			c.WithoutDiskFaults(n, change)
			n.KeptDown = false
			c.Changes--
			return false
		})
	})
}

// flipMetadata corrupts a byte in one of the node's registrations, in the segment and in the journal
// alike. It removes the metadata's state files, so that the next startup reads the whole log.
func (c *Injector) flipMetadata(n *world.Node) {
	files, err := MetadataFiles(n.Files, ".")
	contents := make([][]byte, len(files))
	var patterns [][]byte
	for i, name := range files {
		var failed error
		if path.Ext(name) == format.StateExtension {
			failed = n.Files.Remove(name)
		} else {
			contents[i], failed = format.ReadFile(n.Files, name, 32<<20)
		}
		err = errors.Join(err, failed)
		parts := bytes.SplitAfter(contents[i], []byte(n.Address()))
		for _, part := range parts[:max(0, len(parts)-2)] {
			patterns = append(patterns, part[max(0, len(part)-160):])
		}
	}
	// In a journal's last write, corruption looks like a torn write. That write may have several registrations.
	for _, file := range contents {
		last := lastJournalWrite(file)
		patterns = slices.DeleteFunc(patterns, func(pattern []byte) bool {
			at := bytes.Index(file, pattern)
			return at >= 0 && at+len(pattern) > last
		})
	}
	if len(patterns) > 0 {
		pattern := world.Pick(c.World, patterns...)
		n.Corrupted = true
		c.Note("corrupt metadata", int64(n.ID))
		for i, name := range files {
			if at := bytes.Index(contents[i], pattern); at >= 0 {
				at += len(pattern) - 1
				err = errors.Join(err, Overwrite(n.Files, name, at, contents[i][at]^0x55))
			}
		}
	}
	if err != nil {
		c.Fail("corrupt the metadata of %v: %v", n, err)
	}
}

// lastJournalWrite returns the position of a journal file's last write, or the size of any other file.
func lastJournalWrite(file []byte) int {
	last := len(file)
	var s inspect.JournalScanner
	if s.Open(bytes.NewReader(file), int64(len(file)), nil) == nil {
		for s.Next() {
			last = int(s.Position)
		}
	}
	return last
}

// overwriteMetadataHeaders destroys the start of each metadata segment, so that the log cannot be
// opened.
func (c *Injector) overwriteMetadataHeaders(n *world.Node) {
	files, err := MetadataFiles(n.Files, ".")
	for _, name := range files {
		if path.Ext(name) == format.LogExtension {
			n.Corrupted = true
			garbage := bytes.Repeat([]byte{0x55}, format.FileHeaderBytes+core.DiskAlignment)
			err = errors.Join(err, Overwrite(n.Files, name, 0, garbage...))
		}
	}
	if err != nil {
		c.Fail("overwrite the metadata of %v: %v", n, err)
	}
}

// MetadataFiles lists the journal files and the files of the metadata log below dir.
func MetadataFiles(files core.FS, dir string) (names []string, err error) {
	entries, err := files.List(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			below, failed := MetadataFiles(files, name)
			names, err = append(names, below...), errors.Join(err, failed)
		} else if dir == format.PartitionDir(core.TopicID{}, 0) || path.Ext(name) == ".jnl" {
			names = append(names, name)
		}
	}
	return names, err
}

func Overwrite(files core.FS, name string, at int, b ...byte) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}
