package segment

import (
	"cmp"
	"errors"
	"fmt"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// recoverWriteBytes is how many bytes recovery.rewrite buffers before each write.
const recoverWriteBytes = 256 << 10

// flushNow writes a log's in-memory chunks to its segment with blocking calls. Startup uses it when
// the journal has more data for a partition than the partition may keep in memory. As in normal
// operation, a failed write ends the segment, and the chunk is written to a new segment.
func (s *Store) flushNow(l *Log) error {
	s.tails.closeOpenChunk(l)
	s.tails.release(l)
	for l.issued < l.chunks.len() {
		c := l.chunks.at(l.issued)
		g := l.active()
		if g == nil || l.rollsBefore(g, c) {
			var err error
			if g, err = s.createSegmentNow(l, c); err != nil {
				return err
			}
		}
		f, err := s.ports.FS.Open(g.path)
		if err != nil {
			return err
		}
		first := g.empty()
		err = s.writeChunkNow(l, f, g, c)
		f.Close()
		if err != nil {
			s.endFailedSegmentNow(l, g, err)
			// A new file would not help if the disk is full or the write to an empty segment
			// failed.
			if first || errors.Is(err, core.ErrDiskFull) {
				return err
			}
		}
	}
	for l.chunks.len() > 0 {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
	return nil
}

// endFailedSegmentNow is the startup version of endFailedSegment. It ends a segment before the
// chunk whose write failed, because an unknown part of that chunk may be on disk.
func (s *Store) endFailedSegmentNow(l *Log, g *segment, err error) {
	s.log.Warn("cannot write journal data to a segment; closing the segment", "log", l.id.String(),
		"file", g.path, "bytes", g.position, "error", err)
	if !errors.Is(err, core.ErrDiskFull) { // a full disk is not failing
		s.stats.Failures++
	}
	if g.empty() {
		l.segments = l.segments[:len(l.segments)-1]
		err = s.removals.removeSegmentNow(g)
	} else {
		l.writing.rollWanted = true
		err = s.truncateNow(g)
	}
	if err != nil {
		// This is harmless: frames at or after the next segment's base index are ignored.
		s.log.Warn("cannot remove the remains of a failed write", "file", g.path, "error",
			err)
	}
}

// truncateNow cuts a segment's file at its end.
func (s *Store) truncateNow(g *segment) error {
	f, err := s.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(g.position); err != nil {
		return err
	}
	g.allocated = g.position
	return nil
}

func (s *Store) createSegmentNow(l *Log, first *chunk) (*segment, error) {
	files, dir := s.ports.FS, l.id.dir()
	g := s.newSegment(l, l.nextSegment, first.base, first.firstIndex, s.nextSalt())
	l.nextSegment++
	if err := files.MakeDir(dir); err != nil {
		return nil, err
	}
	if err := format.SyncDirs(files, path.Dir(dir), format.TopicsDir); err != nil {
		return nil, err
	}
	if err := s.createSegmentFileNow(g); err != nil {
		if e := format.RemoveIfExists(files, g.path); e != nil {
			s.log.Warn("cannot remove a partly created segment", "file", g.path,
				"error", e)
		}
		return nil, err
	}
	g.allocated = format.FileHeaderBytes
	l.segments = append(l.segments, g)
	l.writing.rollWanted = false
	return g, nil
}

// createSegmentFileNow creates a segment file with its header, and fsyncs it and its directory.
func (s *Store) createSegmentFileNow(g *segment) error {
	f, err := s.ports.FS.Create(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := g.header.Write(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return s.ports.FS.SyncDir(g.log.id.dir())
}

func (s *Store) writeChunkNow(l *Log, f core.File, g *segment, c *chunk) error {
	mark := format.WriteMark{
		Partition: l.id.Partition, Durable: c.firstIndex - 1, Next: c.base, Term: l.term,
		Generation: l.generation,
		Salt:       g.header.Salt, Position: g.position,
	}
	mark.Put(c.slab.Bytes[c.start:])
	if _, err := f.WriteAt(c.slab.Bytes[c.start:c.start+c.bytes()], g.position); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	c.segment, c.position = g, g.position
	if g.index == nil && !g.empty() {
		g.indexFrom = g.position
	}
	g.indexChunk(c)
	g.position += int64(c.bytes())
	g.allocated = max(g.allocated, g.position)
	g.lastIndex, g.next = c.lastIndex, c.next
	l.dirtyBytes -= int64(c.bytes())
	l.issued++
	c.state = chunkSealed
	l.sealed = g.end()
	s.stats.SegmentWrites++
	s.stats.SegmentBytes += uint64(c.bytes())
	return nil
}

// rewrite repairs a hole in the last segment by copying its frames from the hole onward to a new
// segment. The new file is renamed into place once it is complete and fsynced. Until then, the old
// segment and the journal together have every frame. Afterward, the old segment's frames from the
// hole on are ignored.
func (r *recovery) rewrite(source *replay.Source, frames []recoveredFrame) error {
	s, l := r.store, r.log
	old := l.active()
	first := &frames[0]
	s.log.Warn("restoring a segment's missing data from the journal",
		"log", l.id.String(), "file", old.path, "index", first.Index)
	g := s.newSegment(l, l.nextSegment, first.Base, first.Index, s.nextSalt())
	l.nextSegment++
	temp := g.path + format.TempSuffix
	if err := s.ports.FS.RemoveAll(temp); err != nil {
		return err
	}
	f, err := s.ports.FS.Create(temp)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, format.FileHeaderBytes, 2*recoverWriteBytes)
	g.header.Put(b)
	at := int64(0)
	mark := func(f *recoveredFrame) {
		m := format.WriteMark{
			Partition: l.id.Partition, Durable: f.Index - 1, Next: f.Base, Term: f.Term,
			Generation: f.Generation,
			Salt:       g.header.Salt, Position: at + int64(len(b)),
		}
		b = append(b, make([]byte, format.FrameHeaderBytes)...)
		m.Put(b[len(b)-format.FrameHeaderBytes:])
	}
	write := func() error {
		b = append(b, make([]byte, format.AlignUp(int64(len(b)))-int64(len(b)))...)
		if _, err := f.WriteAt(b, at); err != nil {
			return err
		}
		at += int64(len(b))
		b = b[:0]
		return nil
	}
	g.index = format.NewIndex(g.header.BaseOffset, g.header.BaseIndex)
	mark(first)
	for i := range frames {
		frame := &frames[i]
		h, raw, err := source.Frame(&frame.Frame, frame.path())
		if err != nil {
			return err
		}
		if len(b) >= recoverWriteBytes {
			if err := write(); err != nil {
				return err
			}
			mark(frame)
		}
		g.index.NoteGap(&h)
		g.index.AddFrame(&h, at+int64(len(b)), raw[format.FrameHeaderBytes:])
		b = append(b, raw...)
		g.appendFirst = cmp.Or(g.appendFirst, h.AppendTime)
		g.lastIndex, g.next, g.appendLast = h.Index, h.Next(), h.AppendTime
	}
	if err := write(); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := r.checkReplacement(f, at, g, old); err != nil {
		return err
	}
	if err := s.ports.FS.Rename(temp, g.path); err != nil {
		return err
	}
	if err := s.ports.FS.SyncDir(l.id.dir()); err != nil {
		return fmt.Errorf("%s: %w", g.path, err)
	}
	g.position, g.allocated = at, at
	if old.empty() {
		if err := s.removals.removeSegmentNow(old); err != nil {
			return err
		}
		l.segments = l.segments[:len(l.segments)-1]
	} else if err := r.truncate(old, old.position); err != nil {
		return err
	} else if err := s.syncFile(old.path); err != nil {
		return err
	}
	l.segments = append(l.segments, g)
	l.sealed = g.end()
	l.writing.rollWanted = false
	return nil
}
