package fault

import (
	"bytes"
	"errors"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// corruptReplica corrupts one node's replica, either in its next writes or in the files that it has.
func (c *Injector) corruptReplica(n *world.Node) {
	if c.Seed%2 == 1 {
		c.flipBits(n)
	} else if h := c.anyPartition(); h != nil {
		dir := format.PartitionDir(core.TopicID(h.Topic.ID), core.PartitionNumber(h.Number))
		c.whileDown(n, func() { c.ruinFiles(n, dir) })
	}
}

// ruinFiles destroys the headers of all files in a directory, or deletes its state files or its segments.
func (c *Injector) ruinFiles(n *world.Node, dir string) {
	entries, err := n.Files.List(dir)
	if err != nil {
		return // the node has no replica
	}
	c.ExpectCorruption()
	deleted := world.Pick(c.World, "", "", format.StateExtension, format.LogExtension)
	c.Note("ruin replica "+deleted, int64(n.ID))
	for _, e := range entries {
		if name := path.Join(dir, e.Name); deleted == "" {
			garbage := bytes.Repeat([]byte{0x55}, int(min(e.Size, format.FileHeaderBytes+core.DiskAlignment)))
			err = errors.Join(err, Overwrite(n.Files, name, 0, garbage...))
		} else if path.Ext(name) == deleted {
			err = errors.Join(err, n.Files.Remove(name))
		}
	}
	if err = errors.Join(err, n.Files.SyncDir(dir)); err != nil {
		c.Fail("ruin a replica of %v: %v", n, err)
	}
}
