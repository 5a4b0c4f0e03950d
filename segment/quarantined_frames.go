package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// If startup cannot open a known partition, it sets that partition's journal data aside in a file
// in held/ before recycling can drop it. Reopen or a later startup restores the data. Other partitions
// are served meanwhile.
//
//	held/partition-<id>-<number>.frames
//	    file header | generation records | checkpoint | frames, all as in the journal |
//	    bytes before this u64 | their crc u32
//
// A file gets its final name once it is complete and fsynced. A partition's newer file includes
// the readable contents of its older files, so that those can be removed.

// quarantinedWriteBytes is how much is buffered for one write.
const quarantinedWriteBytes = 1 << 20

// quarantinedFile is a file in held/.
type quarantinedFile struct {
	number uint64
	path   string
	read   bool // its contents are part of the replayed data
}

// listQuarantined finds the files that earlier startups set aside. It is called once, before startup
// knows which partitions belong to this shard.
func (s *Store) listQuarantined() error {
	r, files := s.replay, s.ports.FS
	r.quarantined = make(map[core.PartitionID][]*quarantinedFile)
	entries, err := files.List(format.QuarantinedFramesDir)
	if format.IgnoreMissing(err) != nil {
		return fmt.Errorf("cannot list the journal data saved during an earlier startup: %w", err)
	}
	for _, e := range entries {
		id, number, ok := format.ParseQuarantinedName(strings.TrimSuffix(e.Name, format.TempSuffix))
		if !ok || format.IsUnfinished(e.Name) && core.ShardOf(id, s.dataDir.Shards()) != s.shard {
			continue // only one shard removes an unfinished file
		}
		name := path.Join(format.QuarantinedFramesDir, e.Name)
		if format.IsUnfinished(e.Name) {
			if err := files.Remove(name); err != nil {
				return err
			}
			continue
		}
		r.quarantined[id] = append(r.quarantined[id], &quarantinedFile{number: number, path: name})
	}
	for _, list := range r.quarantined {
		slices.SortFunc(list, func(a, b *quarantinedFile) int { return cmp.Compare(a.number, b.number) })
	}
	return nil
}

// loadQuarantined reads a partition's files in held/, where earlier startups saved its journal
// data. It puts their contents before the data in the current journal. It may be retried after a
// failure. If the replica is being discarded, files that can't be read are skipped.
func (s *Store) loadQuarantined(identity *LogIdentity, p *replay.Partition, discarding bool) error {
	for _, f := range slices.Backward(s.replay.quarantined[identity.Partition]) {
		// Newest first, because each file is prepended.
		if f.read = f.read || p.Dropped; f.read {
			continue
		}
		before := &replay.Partition{}
		if err := s.readQuarantined(identity, f, before); err != nil && discarding {
			s.log.Warn("cannot read a discarded replica's saved journal data", "file", f.path, "error", err)
			continue
		} else if err != nil {
			return err
		}
		f.read = true
		if p.HasCheckpoint {
			before.Merge(&p.Checkpoint)
		}
		before.Frames = append(withoutFrames(before.Frames, p.Frames), p.Frames...)
		before.Generations = append(before.Generations, p.Generations...)
		p.Frames, p.Generations, p.Checkpoint, p.HasCheckpoint = before.Frames, before.Generations,
			before.Checkpoint, before.HasCheckpoint
		p.Unknown = cmp.Or(p.Unknown, before.Unknown)
	}
	return nil
}

// withoutFrames removes the saved frames that are also among the newer ones. The journal keeps a frame
// until its file is recycled, so several startups can find it there.
func withoutFrames(saved, newer []replay.Frame) []replay.Frame {
	type identity struct {
		index      core.Index
		generation core.Generation
		term       core.Term
		bad        bool
	}
	found := make(map[identity]bool, len(newer))
	for _, f := range newer {
		found[identity{f.Index, f.Generation, f.Term, f.Bad}] = true
	}
	return slices.DeleteFunc(saved, func(f replay.Frame) bool {
		return found[identity{f.Index, f.Generation, f.Term, f.Bad}]
	})
}

// readQuarantined reads one file, which is rejected entirely if any part is corrupt.
func (s *Store) readQuarantined(identity *LogIdentity, f *quarantinedFile, into *replay.Partition) error {
	onCorrupt := func(text string, args ...any) error {
		return fmt.Errorf("cannot restore this partition's messages from %s: %w: %s; restore the file from a backup, or move it away to continue without those messages",
			f.path, format.ErrQuarantinedFile, fmt.Sprintf(text, args...))
	}
	file, size, err := format.OpenSized(s.ports.FS, f.path)
	if err != nil {
		return err
	}
	defer file.Close()
	var w format.ScanWindow
	w.Reset(file, size)
	end := size - format.QuarantinedEndBytes
	sum := uint32(0)
	for at := int64(0); at < end; at += quarantinedWriteBytes {
		b, err := w.View(at, int(min(quarantinedWriteBytes, end-at)))
		if err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		sum = crc32.Update(sum, format.Castagnoli, b)
	}
	if end < format.FileHeaderBytes {
		return onCorrupt("its size (%d bytes) is invalid", size)
	}
	b, err := w.View(end, format.QuarantinedEndBytes)
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	if binary.BigEndian.Uint64(b) != uint64(end) || binary.BigEndian.Uint32(b[8:]) != sum {
		return onCorrupt("its checksum does not match")
	}
	if b, err = w.View(0, format.FileHeaderBytes); err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	h, err := format.ParseFileHeader(b)
	if err != nil {
		return onCorrupt("%v", err)
	}
	if h != s.quarantinedHeader(identity) && h != s.quarantinedHeader(&LogIdentity{Partition: identity.Partition}) {
		return fmt.Errorf("%w: %s belongs to partition ID %d (topic %s, partition %d, directory ID %x)",
			format.ErrFileForeign, f.path, h.Partition, h.Topic, h.Number, h.DirectoryID)
	}
	for at := int64(format.FileHeaderBytes); at < end; {
		if b, err = w.View(at, format.FrameHeaderBytes); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		h, err := format.ParseFrameHeader(b)
		if err != nil && !errors.Is(err, format.ErrFrameUnknown) {
			return onCorrupt("at byte %d: %v", at, err)
		}
		n := format.FrameHeaderBytes + int64(h.Bytes)
		if b, err = w.View(at, int(min(n, end-at))); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		_, payload, err := format.ParseFrame(b)
		switch {
		case h.Kind == format.FrameCheckpoint && err == nil:
			if err := format.ParseCheckpoints(payload, into.Merge); err != nil {
				return onCorrupt("at byte %d: %v", at, err)
			}
		case h.Kind == format.FrameGeneration && err == nil:
			into.Generations = append(into.Generations,
				replay.Generation{
					Generation: h.Generation, Start: h.Index, Term: h.Term})
		default:
			if errors.Is(err, format.ErrFrameUnknown) {
				into.Unknown = fmt.Errorf("%s at byte %d: %w (version or kind %d, flags %#x, index %d)",
					f.path, at, format.ErrFrameUnknown, h.Kind, h.Flags, h.Index)
			}
			into.Frames = append(into.Frames, replay.Frame{
				Index: h.Index, Generation: h.Generation, Term: h.Term, Base: h.BaseOffset,
				Span: h.Span, Bytes: h.Bytes, Flags: h.Flags,
				Kind: h.Kind, Bad: err != nil, Quarantined: f.path, Position: at,
			})
		}
		at += n
	}
	return nil
}

func (s *Store) quarantinedHeader(id *LogIdentity) format.FileHeader {
	return format.FileHeader{Kind: format.FileQuarantinedFrames, DirectoryID: s.dataDir.DirectoryID,
		Topic: id.Topic, Partition: id.Partition, Number: id.Number}
}

// HoldFailedLogs sets aside the journal data of partitions that could not be opened, and removes
// the set-aside data of deleted partitions. It blocks and is called after the last OpenLog. If it
// fails, the store must not start, because the journal would recycle data that was not saved.
func (s *Store) HoldFailedLogs(known func(core.PartitionID) bool) error {
	core.Assert(!s.started, "journal data must be saved before the store starts")
	var waiting []*LogIdentity
	for _, id := range s.failedToOpen {
		if err := s.hold(id); errors.Is(err, core.ErrDiskFull) {
			waiting = append(waiting, id)
		} else if err != nil {
			return fmt.Errorf("%s could not be opened, and its journal data cannot be saved for a later startup: %w",
				id, err)
		}
	}
	if len(waiting) > 0 {
		s.holdLater(waiting)
	}
	for _, id := range slices.Sorted(maps.Keys(s.replay.quarantined)) {
		if p := s.replay.Partitions[id]; s.owns(id) && known(id) && (p == nil || !p.Opened && !p.OpenFailed) {
			for _, f := range s.replay.quarantined[id] {
				f.read = true
			}
			if err := s.releaseQuarantined(id); err != nil {
				return fmt.Errorf("cannot remove the saved journal data of a deleted partition: %w",
					err)
			}
		}
	}
	return nil
}

// MarkUnopenedFailed makes HoldFailedLogs set aside the journal data of every partition that is not
// open. It is for a startup without usable metadata, so the files name their partition only by its
// ID.
func (s *Store) MarkUnopenedFailed() {
	for _, id := range slices.Sorted(maps.Keys(s.replay.Partitions)) {
		if p := s.replay.Partitions[id]; id != format.CheckpointJournal && !p.Opened && !p.OpenFailed {
			p.OpenFailed = true
			s.failedToOpen = append(s.failedToOpen, &LogIdentity{Partition: id})
		}
	}
}

// hold writes one partition's file.
func (s *Store) hold(id *LogIdentity) error {
	p := s.replay.Partitions[id.Partition]
	list := s.replay.quarantined[id.Partition]
	if len(p.Frames)+len(p.Generations) == 0 && !p.HasCheckpoint || len(list) > 0 && !p.Journaled {
		return nil // the journal has no data that is not already in a file
	}
	number := uint64(1)
	for _, f := range list {
		number = max(number, f.number+1)
	}
	name := format.QuarantinedFramesPath(id.Partition, number)
	if err := s.writeQuarantined(id, p, name); err != nil {
		return err
	}
	if *id != (LogIdentity{Partition: id.Partition}) { // MarkUnopenedFailed's caller logs the reason
		s.log.Error("cannot open a partition, so its journal data was saved to a file; the data will be restored when the partition opens",
			"partition", id.String(), "file", name, "frames", len(p.Frames))
	}
	written := &quarantinedFile{number: number, path: name}
	s.replay.quarantined[id.Partition] = append(list, written)
	err := s.releaseQuarantined(id.Partition)
	written.read = true
	return err
}

// writeQuarantined writes and fsyncs a file under a temporary name, then renames it.
func (s *Store) writeQuarantined(id *LogIdentity, p *replay.Partition, name string) error {
	files := s.ports.FS
	if err := format.MakeTopDir(files, format.QuarantinedFramesDir); err != nil {
		return err
	}
	temp := name + format.TempSuffix
	if err := format.RemoveIfExists(files, temp); err != nil {
		return err
	}
	f, err := files.Create(temp)
	if err != nil {
		return err
	}
	w := quarantinedWriter{file: f}
	if err := errors.Join(s.encodeQuarantined(&w, id, p), f.Close()); err != nil {
		return errors.Join(err, format.RemoveIfExists(files, temp))
	}
	return format.RenameDurably(files, temp, name)
}

// encodeQuarantined writes the content of a file. The frames are taken from the journal and from
// the files that this one replaces.
func (s *Store) encodeQuarantined(w *quarantinedWriter, id *LogIdentity, p *replay.Partition) error {
	header := s.quarantinedHeader(id)
	b := make([]byte, format.FileHeaderBytes)
	header.Put(b)
	w.add(b)
	last := make(map[replay.Generation]int)
	for i, g := range p.Generations {
		last[g] = i
	}
	for i, g := range p.Generations {
		if last[g] == i {
			w.add(g.Frame(id.Partition))
		}
	}
	if s.replay.Corruptions > 0 {
		p.KeepSynced(id.Partition)
	}
	p.KeepMark(id.Partition)
	if p.HasCheckpoint {
		w.add(p.Checkpoint.Frame())
	}
	source := replay.Source{Location: s.dataDir.Journal(s.shard)}
	defer source.Close()
	for i := range p.Frames {
		raw, err := source.Raw(&p.Frames[i])
		if err != nil {
			return err
		}
		w.add(raw)
	}
	return w.finish()
}

// flushQuarantined writes the frames that were restored from held/ to the log's segment, because
// they are no longer in the journal. If the disk is full, the files stay in held/ and the next
// startup reads them again.
func (r *recovery) flushQuarantined() error {
	if len(r.store.replay.quarantined[r.log.id.Partition]) == 0 {
		return nil
	}
	if err := r.store.flushNow(r.log); err != nil && !errors.Is(err, core.ErrDiskFull) {
		return err
	}
	return nil
}

// removeRestoredQuarantined removes an open log's quarantined files if its segment has all of their
// frames.
func (s *Store) removeRestoredQuarantined(l *Log) {
	list := s.replay.quarantined[l.id.Partition]
	if len(list) == 0 || s.replay.keepsHeld {
		return
	}
	if l.chunks.len() > 0 {
		s.log.Warn("cannot restore a partition's saved journal data yet; will retry at the next startup",
			"log", l.id.String())
		return
	}
	s.log.Info("restored a partition's saved journal data", "log", l.id.String(),
		"files", len(list))
	if err := s.releaseQuarantined(l.id.Partition); err != nil {
		// The next startup will read them again, as duplicates of frames in the log.
		s.log.Warn("cannot remove obsolete files from "+format.QuarantinedFramesDir,
			"log", l.id.String(), "error", err)
	}
}

// releaseQuarantined removes the files whose contents are now stored elsewhere.
func (s *Store) releaseQuarantined(id core.PartitionID) error {
	list := s.replay.quarantined[id]
	removed := false
	for _, f := range list {
		if f.read {
			if err := format.RemoveIfExists(s.ports.FS, f.path); err != nil {
				return err
			}
			removed = true
		}
	}
	if !removed {
		return nil
	}
	s.replay.quarantined[id] = slices.DeleteFunc(list, func(f *quarantinedFile) bool { return f.read })
	return s.ports.FS.SyncDir(format.QuarantinedFramesDir)
}

// quarantinedWriter buffers the contents of a quarantined file.
type quarantinedWriter struct {
	file core.File
	b    []byte
	at   int64
	sum  uint32
	err  error
}

func (w *quarantinedWriter) add(b []byte) {
	w.b = append(w.b, b...)
	w.sum = crc32.Update(w.sum, format.Castagnoli, b)
	if len(w.b) >= quarantinedWriteBytes {
		w.write()
	}
}

func (w *quarantinedWriter) write() {
	if w.err == nil {
		_, w.err = w.file.WriteAt(w.b, w.at)
	}
	w.at += int64(len(w.b))
	w.b = w.b[:0]
}

// finish writes the remaining data and the trailer, and fsyncs.
func (w *quarantinedWriter) finish() error {
	trailer := binary.BigEndian.AppendUint64(nil, uint64(w.at)+uint64(len(w.b)))
	w.add(binary.BigEndian.AppendUint32(trailer, w.sum))
	w.write()
	if w.err != nil {
		return w.err
	}
	return w.file.Sync()
}
