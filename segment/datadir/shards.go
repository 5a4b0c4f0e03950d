package datadir

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// changeLayout moves the journals to a layout with a different number of shards or directory. It
// copies each journal write (group) from the old journals to the journals of the partitions' new
// shards. Frames are copied unchanged, including their generation. The new layout is complete and
// synced before the layout file is replaced, and only then is the old layout removed. A crash at any
// point leaves one layout intact, and the remaining steps are repeated.
//
// The frames can't be written to segments instead, because a segment's path needs the topic, and a
// frame identifies only its partition. The mapping from partitions to topics is in the metadata
// log, which is itself in one of these journals.
func (d *Dir) changeLayout(o *Options) error {
	var sources []*replay.Journal
	needed := make([]int64, o.Shards)
	clean := true
	for shard := range d.shards {
		r, err := replay.ReadConfirmed(d.Journal(core.ShardID(shard)), 0, d.log, suspect.Rounds{Sleep: o.Sleep})
		if err == nil {
			err = r.CheckLengths()
		}
		if err != nil {
			return err
		}
		if r.Corruptions > 0 && d.shards == o.Shards && d.journalDir.Path == o.JournalDir {
			return fmt.Errorf("the journal of shard %d is corrupt, and a copy would hide that", shard)
		}
		clean = clean && r.Clean
		sources = append(sources, r)
	}
	owners := replay.Owners(sources)
	for shard, r := range sources {
		maps.DeleteFunc(r.Partitions, func(id core.PartitionID, _ *replay.Partition) bool {
			return owners[id] != core.ShardID(shard) // left over from an interrupted move
		})
		for id, p := range r.Partitions {
			to := d.shardAfterChange(id, core.ShardID(shard), o.Shards)
			for i := range p.Frames {
				needed[to] += int64(p.Frames[i].Bytes) + format.FrameHeaderBytes
			}
			needed[to] += format.CheckpointEntryBytes +
				int64(len(p.Generations))*format.FrameHeaderBytes
		}
	}
	layout := d.layout + 1
	journals, err := d.planJournals(o, needed)
	if err != nil {
		return err
	}
	next := &Dir{fs: d.fs, log: d.log, rand: d.rand, DirectoryID: d.DirectoryID,
		ClusterID: d.ClusterID, layout: layout, shards: o.Shards, journals: journals,
		JournalFiles: d.JournalFiles, path: d.path, journalFS: d.journalFS, journalDir: d.journalDir}
	moves := d.journalDir.Path != o.JournalDir
	if moves {
		if err := next.claimJournalDir(o); err != nil {
			return err
		}
		if err := next.checkJournalSpace(o); err != nil {
			return err
		}
	}
	if err := next.createJournals(layout, journals); err != nil {
		return err
	}
	if err := d.copyCorruption(next); err != nil {
		return err
	}
	if err := next.fillJournals(d, sources, clean); err != nil {
		return err
	}
	if err := next.saveLayout(); err != nil { // the switch
		return err
	}
	if d.shards != o.Shards {
		d.log.Info("the number of shards changed", "from", d.shards, "to", o.Shards, "layout", layout)
	}
	if moves {
		d.log.Info("the journal moved", "from", cmp.Or(d.journalDir.Path, d.path),
			"to", cmp.Or(o.JournalDir, d.path))
		d.releaseJournalDir()
		d.journalFS, d.journalDir = next.journalFS, next.journalDir
	}
	d.layout, d.shards, d.journals = layout, o.Shards, journals
	return d.removeOtherLayouts()
}

// shardAfterChange returns the shard of a partition in the next layout, which has a number of shards.
func (d *Dir) shardAfterChange(id core.PartitionID, current core.ShardID, shards int) core.ShardID {
	if shards == d.shards {
		return current
	}
	return core.ShardOf(id, shards)
}

// journalCopy writes one shard's journal of a new layout with blocking calls.
type journalCopy struct {
	dir      *Dir
	shard    core.ShardID
	at       int // index of the current file in the list
	file     core.File
	header   format.FileHeader
	position int64
	sequence uint64
	body     []byte
	clean    bool
}

func (d *Dir) fillJournals(old *Dir, sources []*replay.Journal, clean bool) error {
	copies := make([]*journalCopy, d.shards)
	for shard := range copies {
		copies[shard] = &journalCopy{dir: d, shard: core.ShardID(shard), at: -1, clean: clean}
	}
	for shard, r := range sources {
		if err := copyJournal(old, core.ShardID(shard), r, copies); err != nil {
			return err
		}
	}
	for _, c := range copies {
		if err := c.finish(); err != nil {
			return err
		}
	}
	return nil
}

// copyJournal copies one old journal to the new ones: each partition's generations, checkpoint
// values and frames, in their original order.
func copyJournal(old *Dir, shard core.ShardID, r *replay.Journal, copies []*journalCopy) error {
	ids := slices.Sorted(maps.Keys(r.Partitions))
	source := replay.Source{Location: old.Journal(shard)}
	defer source.Close()
	for _, id := range ids {
		p := r.Partitions[id]
		to := copies[old.shardAfterChange(id, shard, len(copies))]
		if p.Unknown != nil {
			return p.Unknown
		}
		for _, g := range p.Generations {
			if err := to.add(g.Frame(id)); err != nil {
				return err
			}
		}
		if r.Corruptions > 0 {
			p.KeepSynced(id)
		}
		if p.HasCheckpoint {
			if err := to.add(p.Checkpoint.Frame()); err != nil {
				return err
			}
		}
		if m := p.Mark; m.Durable > 0 {
			mark := format.WriteMark{Partition: id, Durable: m.Durable, Next: m.Next, Generation: m.Generation}
			b := make([]byte, format.FrameHeaderBytes)
			mark.Put(b)
			if err := to.add(b); err != nil {
				return err
			}
		}
		for i := range p.Frames {
			raw, err := source.Raw(&p.Frames[i])
			if err != nil {
				return err
			}
			if err := to.add(raw); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *journalCopy) groupBytesMax() int {
	return int(replay.GroupBytesMax(c.dir.journals[c.shard][0].Bytes))
}

// add appends a frame to the current group.
func (c *journalCopy) add(frame []byte) error {
	if len(c.body) > 0 && format.GroupHeaderBytes+len(c.body)+len(frame) > c.groupBytesMax() {
		if err := c.write(0); err != nil {
			return err
		}
	}
	c.body = append(c.body, frame...)
	return nil
}

// write writes out the current group.
func (c *journalCopy) write(flags format.GroupFlags) error {
	n := format.AlignUp(int64(format.GroupHeaderBytes + len(c.body)))
	list := c.dir.journals[c.shard]
	if c.file == nil || c.position+n > list[c.at].Bytes {
		if err := c.next(); err != nil {
			return err
		}
	}
	if c.position+n > list[c.at].Bytes {
		return fmt.Errorf("a journal write of %d bytes does not fit in a journal file of %d bytes", n,
			list[c.at].Bytes)
	}
	c.sequence++
	h := format.GroupHeader{
		Flags: flags, Shard: c.shard, Layout: c.dir.layout,
		FileGeneration: c.header.FileGeneration,
		Sequence:       c.sequence, Synced: c.sequence - 1, Bytes: uint32(len(c.body)),
		BodyCRC: proto.CRC(c.body), Salt: c.header.Salt,
	}
	b := make([]byte, n)
	h.Put(b)
	copy(b[format.GroupHeaderBytes:], c.body)
	if _, err := c.file.WriteAt(b, c.position); err != nil {
		return err
	}
	c.position += n
	c.body = c.body[:0]
	return nil
}

// next switches to the next file.
func (c *journalCopy) next() error {
	if err := c.close(); err != nil {
		return err
	}
	c.at++
	list := c.dir.journals[c.shard]
	if c.at == len(list) {
		return fmt.Errorf("the new journal of shard %d is too small", c.shard)
	}
	f, err := c.dir.journalFS.Open(format.JournalPath(c.dir.layout, c.shard, list[c.at].Number))
	if err != nil {
		return err
	}
	c.file, c.position = f, format.FileHeaderBytes
	b := make([]byte, format.FileHeaderBytes)
	if _, err := f.ReadAt(b, 0); err != nil {
		return err
	}
	c.header, err = format.ParseFileHeader(b)
	return err
}

func (c *journalCopy) close() error {
	if c.file == nil {
		return nil
	}
	if err := c.file.Sync(); err != nil {
		return err
	}
	err := c.file.Close()
	c.file = nil
	return err
}

// finish ends the copy with one more journal write, which records that all earlier writes are
// synced. That write is marked as a clean shutdown if all the old journals were.
func (c *journalCopy) finish() error {
	if len(c.body) > 0 {
		if err := c.write(0); err != nil {
			return err
		}
	}
	if c.file != nil {
		if err := c.file.Sync(); err != nil {
			return err
		}
	}
	flags := format.GroupFlags(0)
	if c.clean {
		flags = format.GroupClean
	}
	if err := c.write(flags); err != nil {
		return err
	}
	return c.close()
}
