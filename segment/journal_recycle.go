package segment

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// recycleFlushesMax limits the flushes that recycling waits for at a time, and checks in each turn.
	recycleFlushesMax = 64

	// recycleSliceBytes is about how much recycling adds to one group without pressure. Producers wait
	// for the same group.
	recycleSliceBytes = 32 << 10

	// checkpointEntriesMax bounds the entries of one checkpoint frame.
	checkpointEntriesMax = 512
)

// recycler empties the oldest journal file. Frames that are not yet durable in a segment are
// flushed there or, if a partition has only a few, copied to the journal's head. Each partition
// also gets a new checkpoint. Once that is durable, the file is free.
type recycler struct {
	journal   *journal
	file      *journalFile // the file being emptied, or nil
	next      int          // next entry of file.usages to examine
	copied    int64        // bytes that will be copied
	waiting   []logUsage
	ready     bool // flushes are done; copies and checkpoints can be added to groups
	submitted bool // everything is in groups, and the last one is in flight
	emitted   int  // usages whose copies and entries are in groups
	scratch   []byte
}

// recycleDue reports whether the oldest journal file should be emptied, because few files are free,
// a replay would need too much memory, a file is faulty, or too many files are in use. Too many can be in use after a change of the
// shard count. Every such change copies all the files in use, so without recycling their number would keep growing.
func (j *journal) recycleDue() bool {
	live, free := len(j.live), len(j.free)+len(j.preparer.queue)
	return live >= 2 && (free <= max(1, (live+len(j.free))/4) || live > j.dataDir.JournalFiles ||
		j.replayBytes() > j.replayBytesMax()/4*3 || slices.ContainsFunc(j.live, func(f *journalFile) bool { return f.faulty }))
}

// recycleStep advances recycling. It is called once per turn.
func (j *journal) recycleStep() {
	j.resubmit()
	j.preparer.step()
	j.leaveFaultyFile()
	k := &j.recycler
	if k.file == nil {
		if !j.recycleDue() || j.pinned {
			return
		}
		k.file, k.next, k.copied, k.emitted = j.live[0], 0, 0, 0
	}
	if k.ready || k.submitted {
		return
	}
	k.waiting = slices.DeleteFunc(k.waiting, logUsage.obsolete)
	for k.next < len(k.file.usages) && len(k.waiting) < recycleFlushesMax {
		t := k.file.usages[k.next]
		k.next++
		if t.obsolete() {
			continue
		}
		if bytes, whole := t.log.unsealedBytes(t.last); whole && bytes < copyForwardBytesMax &&
			k.copied+bytes <= min(k.file.bytes, j.replayBytesMax())/8 {
			k.copied += bytes
			continue
		}
		j.logs.requestFlush(t.log, t.last)
		k.waiting = append(k.waiting, t)
	}
	k.ready = k.next == len(k.file.usages) && len(k.waiting) == 0
}

// unsealedBytes returns the size of the frames up to index last that are not yet durable in a
// segment. The second result is false if some of those frames bypassed the journal.
func (l *Log) unsealedBytes(last core.Index) (bytes int64, whole bool) {
	for i := l.chunks.findIndex(l.sealed.Index + 1); i < l.chunks.len(); i++ {
		c := l.chunks.at(i)
		if c.firstIndex > last {
			break
		}
		if c.bypass {
			return 0, false
		}
		bytes += int64(c.used - c.start)
	}
	return bytes, true
}

// addRecycled adds to a group the copied frames and checkpoints that replace the recycled file.
func (j *journal) addRecycled(g *journalGroup) {
	k := &j.recycler
	if !k.ready {
		return
	}
	k.scratch = k.scratch[:0]
	flush := func() {
		if len(k.scratch) > 0 {
			j.addRecord(g, nil, format.FrameCheckpoint, 0, k.scratch)
			k.scratch = k.scratch[:0]
		}
	}
	// Size of a checkpoint entry, including a frame header in case it needs its own frame.
	entry := format.FrameHeaderBytes + format.CheckpointEntryBytes
	slice := int(recycleSliceBytes * j.queue.Pressure.Scale())
	g.sync = true
	for k.emitted < len(k.file.usages) {
		t := k.file.usages[k.emitted]
		if t.log.state == logDropped {
			k.emitted++
			continue
		}
		bytes := int64(0)
		if t.last > t.log.sealed.Index {
			var whole bool
			if bytes, whole = t.log.unsealedBytes(t.last); !whole {
				// recycleStep chose to copy these frames forward, but the segment writer has since
				// started writing them to the segment. Until that write is durable, the journal
				// file being recycled has their only durable copy.
				flush()
				j.logs.requestFlush(t.log, t.last)
				k.waiting = append(k.waiting, t)
				k.ready = false
				return
			}
		}
		if int64(g.used+len(k.scratch)+2*entry)+bytes > int64(g.limit) || g.used+len(k.scratch) > slice {
			flush()
			return
		}
		if bytes > 0 {
			flush()
			j.copyForward(g, t.log, t.last)
		}
		c := t.log.checkpoint()
		k.scratch = format.AppendCheckpoint(k.scratch, &c)
		j.recordUsage(t.log, 0, 0)
		if c.Durable > c.Sealed.Index { // the checkpoint has no offset for these frames
			j.logs.markLater(t.log)
		}
		k.emitted++
		if len(k.scratch) == checkpointEntriesMax*format.CheckpointEntryBytes {
			flush()
		}
	}
	floor := cmp.Or(j.live[1].first, j.sequence+1) // if that file has no group yet, this one will be its first
	k.scratch = format.AppendCheckpoint(k.scratch, format.JournalCheckpoint(floor, j.boot))
	flush()
	g.recycles = k.file
	k.ready, k.submitted = false, true
	k.next = len(k.file.usages)
}

// copyForward copies a log's frames that are not yet durable in a segment, up to index last, into a
// new journal group. The copies keep their generation, so recovery treats a copy and its original
// as the same frame.
func (j *journal) copyForward(g *journalGroup, l *Log, last core.Index) {
	bytes := int64(0)
	copied := core.Index(0)
	for f, frame := range l.framesFrom(l.sealed.Index + 1) {
		if f.index > last {
			break
		}
		g.add(frame)
		bytes += int64(len(frame))
		copied = f.index
	}
	if copied > 0 {
		j.recordUsage(l, copied, bytes)
		j.stats.JournalCopied += uint64(bytes)
	}
}

// recycled frees a file once the checkpoint that replaces it is durable.
func (j *journal) recycled(f *journalFile) {
	core.Assert(j.live[0] == f && j.recycler.file == f, "journal files are freed in order")
	j.live = append(j.live[:0], j.live[1:]...)
	for i := range f.usages {
		if l := f.usages[i].log; l.journal.file == f {
			l.journal.file = nil
		}
		f.usages[i].log = nil
	}
	f.usages = f.usages[:0]
	f.first, f.end, f.replayBytes = 0, 0, 0
	j.recycler.file, j.recycler.submitted = nil, false
	j.stats.JournalRecycles++
	j.preparer.add(f)
}
