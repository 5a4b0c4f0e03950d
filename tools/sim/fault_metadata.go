package main

import (
	"bytes"
	"errors"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	recoveredMetadata = "recovered the metadata from the other nodes"
	quarantinedLog    = "quarantined the files of a log that cannot be opened"
)

// corruptMetadata ends a node and corrupts a byte in its metadata log. The node must come back with its
// partitions, and no checker is relaxed for it.
func (c *cluster) corruptMetadata(n *node) {
	c.once(atRest, func() {
		clean := c.chance(2)
		n.held = true
		c.changes++
		c.every(5e6, func() bool {
			if clean && n.state != nodeDown {
				n.stop()
				return true
			}
			n.kill()
			c.withoutDiskFaults(n, func() {
				if c.flipMetadata(n); c.seed%2 == 0 {
					c.overwriteMetadataHeaders(n)
				}
			})
			n.held = false
			c.changes--
			return false
		})
	})
}

// withoutDiskFaults lets the simulator edit a stopped node's files. The disk's faults and its lack
// of space are meant for the broker, and apply again afterward.
func (c *cluster) withoutDiskFaults(n *node, edit func()) {
	capacity, _, _ := n.files.Space()
	n.files.ClearFaults()
	n.files.SetCapacity(1 << 50)
	edit()
	n.files.SetCapacity(capacity)
	c.faults.arm(n)
}

// flipMetadata corrupts a byte in one of the node's registrations, in the segment and in the journal
// alike. It removes the metadata's state files, so that the next startup reads the whole log.
func (c *cluster) flipMetadata(n *node) {
	files, err := metadataFiles(n.files, ".")
	contents := make([][]byte, len(files))
	var patterns [][]byte
	for i, name := range files {
		var failed error
		if path.Ext(name) == format.StateExtension {
			failed = n.files.Remove(name)
		} else {
			contents[i], failed = format.ReadFile(n.files, name, 32<<20)
		}
		err = errors.Join(err, failed)
		// The last one may be in the journal's last write, where corruption looks like a torn write.
		parts := bytes.SplitAfter(contents[i], []byte(n.address()))
		for _, part := range parts[:max(0, len(parts)-2)] {
			patterns = append(patterns, part[max(0, len(part)-160):])
		}
	}
	if len(patterns) > 0 {
		pattern := pick(c.world, patterns...)
		n.corrupted = true
		c.note("corrupt metadata", int64(n.id))
		for i, name := range files {
			if at := bytes.Index(contents[i], pattern); at >= 0 {
				at += len(pattern) - 1
				err = errors.Join(err, overwrite(n.files, name, at, contents[i][at]^0x55))
			}
		}
	}
	if err != nil {
		c.fail("corrupt the metadata of %v: %v", n, err)
	}
}

// overwriteMetadataHeaders destroys the start of each metadata segment, so that the log cannot be
// opened.
func (c *cluster) overwriteMetadataHeaders(n *node) {
	files, err := metadataFiles(n.files, ".")
	for _, name := range files {
		if path.Ext(name) == format.LogExtension {
			n.corrupted = true
			garbage := bytes.Repeat([]byte{0x55}, format.FileHeaderBytes+core.DiskAlignment)
			err = errors.Join(err, overwrite(n.files, name, 0, garbage...))
		}
	}
	if err != nil {
		c.fail("overwrite the metadata of %v: %v", n, err)
	}
}

// metadataFiles lists the journal files and the files of the metadata log below dir.
func metadataFiles(files core.FS, dir string) (names []string, err error) {
	entries, err := files.List(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			below, failed := metadataFiles(files, name)
			names, err = append(names, below...), errors.Join(err, failed)
		} else if dir == format.PartitionDir(core.TopicID{}, 0) || path.Ext(name) == ".jnl" {
			names = append(names, name)
		}
	}
	return names, err
}

func overwrite(files core.FS, name string, at int, b ...byte) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}
