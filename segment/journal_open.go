package segment

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// restartSequences is how many sequence numbers a restart skips. It covers the groups that may have
// been in flight, so that no sequence is ever reused.
const restartSequences = 16

// openJournal makes the replayed groups durable, then writes and fsyncs the first group since
// startup. That group records the sequence number of the last group that recovery accepted, so that
// the groups discarded now are never replayed later.
func openJournal(s *Store, r *replay.Journal) (*journal, error) {
	j := &journal{environment: s.environment, logs: &s.logs, tails: &s.tails, boot: r.Boot}
	j.commitNanos = s.options.SpacingNanos // until there are measurements
	j.recycler.journal, j.preparer.journal = j, j
	for _, f := range r.Files {
		file := &journalFile{
			number: f.Listed.Number, path: f.Path, bytes: f.Listed.Bytes,
			generation: f.Header.FileGeneration,
			salt:       f.Header.Salt, zeroed: max(f.Size&^(core.DiskAlignment-1),
				format.FileHeaderBytes), first: f.First, end: f.End,
		}
		if f.Bad != nil && f.First == 0 {
			file.salt = s.nextSalt()
		}
		file.generation = max(file.generation, f.MaxGen)
		switch {
		case f.First != 0:
			j.live = append(j.live, file)
			file.replayBytes = int64(len(f.Groups))*journalGroupCost + int64(f.Frames)*journalFrameCost
			if err := j.syncLive(r, f, file); err != nil {
				return nil, err
			}
		default:
			j.free = append(j.free, file)
		}
	}
	sort.Slice(j.live, func(a, b int) bool { return j.live[a].first < j.live[b].first })
	if r.Head != nil {
		j.current, j.position = j.live[len(j.live)-1], r.HeadEnd
		core.Assert(j.current.number == r.Head.Listed.Number,
			"the journal must resume in the file that contains its last write")
	}
	if err := j.dropSurplus(); err != nil {
		return nil, err
	}
	if j.current == nil || j.position+core.DiskAlignment > j.current.bytes {
		if err := j.startFile(); err != nil {
			return nil, err
		}
	}
	j.sequence = max(r.Last, r.Sequence) + restartSequences
	j.written, j.synced = j.sequence, j.sequence
	return j, j.writeGroupNow(format.GroupRestart, r.Last, nil)
}

// dropSurplus removes free files in excess of the journal's configured size.
func (j *journal) dropSurplus() error {
	for len(j.free) > 1 && len(j.live)+len(j.free) > j.dataDir.JournalFiles {
		last := len(j.free) - 1
		if err := j.dataDir.DropJournal(j.shard, j.free[last].number); err != nil {
			return fmt.Errorf("cannot remove a journal file: %w", err)
		}
		j.free = j.free[:last]
	}
	return nil
}

// syncLive makes a file's accepted groups durable, and repairs its header if that is corrupt.
func (j *journal) syncLive(r *replay.Journal, f *replay.File, file *journalFile) error {
	open, err := j.dataDir.JournalFS().Open(f.Path)
	if err != nil {
		return err
	}
	defer open.Close()
	if f.Bad != nil {
		j.log.Error("a journal file's header was corrupt; rewriting it", "file", f.Path,
			"error", f.Bad)
		j.stats.JournalCorruptions++
		if err := j.header(file).Write(open); err != nil {
			return err
		}
	}
	for i := range f.Groups {
		if g := &f.Groups[i]; g.Intact && g.Sequence > r.Synced && g.Sequence <= r.Last {
			if err := rewriteRange(open, g.Position, g.End()); err != nil {
				return err
			}
		}
	}
	return open.Sync()
}

func (j *journal) header(f *journalFile) *format.FileHeader {
	return &format.FileHeader{
		Kind: format.FileJournal, DirectoryID: j.dataDir.DirectoryID, Layout: j.dataDir.Layout(),
		Shard:      j.shard,
		FileNumber: f.number, FileGeneration: f.generation, Salt: f.salt,
	}
}

// startFile switches to a free journal file at startup. A series of interrupted startups can use up
// all free files, in which case it adds one.
func (j *journal) startFile() error {
	if err := j.ensureFreeFile(); err != nil {
		return err
	}
	f := j.free[0]
	j.free = append(j.free[:0], j.free[1:]...)
	f.generation++
	f.salt = j.nextSalt()
	open, err := j.dataDir.JournalFS().Open(f.path)
	if err != nil {
		return err
	}
	defer open.Close()
	if err := j.header(f).Write(open); err != nil {
		return err
	}
	if f.zeroed < f.bytes {
		if err := datadir.ZeroFile(open, f.zeroed, f.bytes); err != nil {
			return err
		}
		f.zeroed = f.bytes
	}
	if err := open.Sync(); err != nil {
		return err
	}
	if j.current != nil {
		j.current.end = j.position
	}
	j.live = append(j.live, f)
	j.current, j.position = f, format.FileHeaderBytes
	return nil
}

// ensureFreeFile adds a journal file if none is free. It blocks.
func (j *journal) ensureFreeFile() error {
	if len(j.free) > 0 {
		return nil
	}
	listed, err := j.dataDir.AddJournal(j.shard, j.live[len(j.live)-1].bytes)
	if err != nil {
		return fmt.Errorf("cannot add a journal file: %w", err)
	}
	j.free = append(j.free, &journalFile{
		number: listed.Number, path: format.JournalPath(j.dataDir.Layout(), j.shard,
			listed.Number), bytes: listed.Bytes, zeroed: listed.Bytes,
	})
	return nil
}

// writeNow durably appends a small frame with blocking calls, before the journal has started.
func (j *journal) writeNow(frame []byte) error {
	if j.position+core.DiskAlignment > j.current.bytes {
		if err := j.startFile(); err != nil {
			return err
		}
	}
	j.sequence++
	j.written, j.synced = j.sequence, j.sequence
	return j.writeGroupNow(0, j.sequence-1, frame)
}

// writeGroupNow writes and syncs a group of one block. synced is the last group that it records as durable.
func (j *journal) writeGroupNow(flags format.GroupFlags, synced uint64, body []byte) error {
	f := j.current
	open, err := j.dataDir.JournalFS().Open(f.path)
	if err != nil {
		return err
	}
	defer open.Close()
	if f.zeroed < f.bytes {
		if err := datadir.ZeroFile(open, f.zeroed, f.bytes); err != nil {
			return err
		}
		f.zeroed = f.bytes
	}
	b := core.HeapSlabs{}.Get(core.DiskAlignment).Bytes
	h := format.GroupHeader{
		Flags: flags, Shard: j.shard, Layout: j.dataDir.Layout(),
		FileGeneration: f.generation,
		Sequence:       j.sequence, Synced: synced, Salt: f.salt,
		Bytes: uint32(len(body)), BodyCRC: proto.CRC(body),
	}
	h.Put(b)
	copy(b[format.GroupHeaderBytes:], body)
	if _, err := open.WriteAt(b[:core.DiskAlignment], j.position); err != nil {
		return err
	}
	if err := open.Sync(); err != nil {
		return err
	}
	if f.first == 0 {
		f.first = j.sequence
	}
	j.position += core.DiskAlignment
	return nil
}

// start opens the journal files for normal operation, and begins to prepare the free files that
// were never written.
func (j *journal) start() {
	for _, f := range j.live {
		j.openFile(f, false)
	}
	free := j.free
	j.free = nil
	for _, f := range free {
		j.openFile(f, true)
	}
}

// journalOpen opens a journal file at startup.
type journalOpen struct {
	journal *journal
	file    *journalFile
	free    bool
	op      core.DiskOp
}

func (j *journal) openFile(f *journalFile, free bool) {
	o := &journalOpen{journal: j, file: f, free: free}
	o.op = core.DiskOp{Kind: core.DiskOpen, Path: f.path, Length: f.bytes, Owner: o}
	j.opening++
	j.retry = append(j.retry, &o.op)
	j.resubmit()
}

// resubmit retries operations that did not fit in the disk queue.
func (j *journal) resubmit() {
	for len(j.retry) > 0 && j.ports.Disk.Submit(j.retry[0]) {
		j.retry = append(j.retry[:0], j.retry[1:]...)
	}
}

// Complete handles the finished open.
func (o *journalOpen) Complete(op *core.DiskOp) {
	j := o.journal
	j.opening--
	if op.Err != nil {
		j.err = cmp.Or(j.err, fmt.Errorf("%w: %w", ErrJournalFailed, op.Err))
		return
	}
	o.file.file = op.File
	if o.free {
		j.preparer.add(o.file)
	}
}

// filePreparer gets files ready for use. It writes a header with a new generation, and zero-fills
// any part that was never written, so that later fsyncs have no metadata to write.
type filePreparer struct {
	journal *journal
	queue   []*journalFile
	busy    bool
	header  *core.Slab
	zeros   *core.Slab
	ops     [2]core.DiskOp
	waiting int
	to      int64
	failed  error
	retryAt int64
}

func (p *filePreparer) add(f *journalFile) {
	p.queue = append(p.queue, f)
	p.step()
}

// step zero-fills the next part of the first queued file, or else writes and fsyncs its header.
func (p *filePreparer) step() {
	j := p.journal
	if p.busy || len(p.queue) == 0 || p.retryAt > j.mono || j.err != nil {
		return
	}
	f := p.queue[0]
	class := background.Writeback
	if f.zeroed < f.bytes {
		class = background.Zeroing
		if p.zeros == nil {
			p.zeros = core.HeapSlabs{}.Get(datadir.ZeroBytes)
		}
		length := min(datadir.ZeroBytes, f.bytes-f.zeroed)
		p.to = f.zeroed + length
		p.ops[0] = core.DiskOp{Kind: core.DiskAllocate, Offset: f.zeroed, Length: length, File: f.file, Owner: p}
		p.ops[1] = core.DiskOp{Kind: core.DiskWrite, Buf: p.zeros.Bytes[:length], Offset: f.zeroed, File: f.file, Owner: p}
	} else {
		if p.header == nil {
			p.header = core.HeapSlabs{}.Get(format.FileHeaderBytes)
		}
		f.generation++
		f.salt = j.nextSalt()
		p.to = 0
		b := p.header.Bytes[:format.FileHeaderBytes]
		if f.faulty { // a startup also needs the next blocks, and a write makes the drive remap a bad sector
			length := format.FileHeaderBytes + int(replay.LookaheadBytes(f.bytes))
			b = core.HeapSlabs{}.Get(length).Bytes[:length]
		}
		j.header(f).Put(b)
		p.ops[0] = core.DiskOp{Kind: core.DiskWrite, Buf: b, File: f.file, Owner: p}
		p.ops[1] = core.DiskOp{Kind: core.DiskSync, File: f.file, Owner: p}
	}
	p.ops[0].Next = &p.ops[1]
	p.waiting, p.failed = len(p.ops), nil
	p.busy = j.queue.Submit(class, j.spacePressure(), &p.ops[0])
}

// Complete handles a finished operation.
func (p *filePreparer) Complete(op *core.DiskOp) {
	p.waiting--
	p.failed = cmp.Or(p.failed, op.Err)
	if p.waiting > 0 {
		return
	}
	j, f := p.journal, p.queue[0]
	p.busy = false
	if p.failed != nil {
		// A free file contains no needed data, so just retry.
		j.log.Warn("a journal file could not be prepared", "file", f.path, "error", p.failed)
		p.retryAt = j.mono + writerRetryNanos
		return
	}
	if p.to > 0 {
		f.zeroed = p.to
	} else {
		p.queue = append(p.queue[:0], p.queue[1:]...)
		j.free, f.faulty = append(j.free, f), false
	}
	if len(p.queue) == 0 {
		p.zeros = nil
	}
	p.step()
}

// restoreUsage records which journal files contain data of a replayed log.
func (j *journal) restoreUsage(l *Log, p *replay.Partition) {
	for _, file := range j.live {
		t := logUsage{log: l}
		held := slices.Contains(p.Records, file.number)
		for i := range p.Frames {
			if f := &p.Frames[i]; f.File == file.number {
				t.last = max(t.last, f.Index)
				t.bytes += int64(f.Bytes) + format.FrameHeaderBytes
				held = true
			}
		}
		t.last = min(t.last, l.index)
		if held {
			file.addUsage(t)
		}
	}
}
