package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// UnusableError reports a restore point or an object that is missing or corrupt.
type UnusableError struct {
	Key   string
	Point bool
	Err   error
}

func (e *UnusableError) Error() string {
	what, without := "the object", "without its records"
	if e.Point {
		what, without = "the restore point", "from an older restore point, or empty if there is none"
	}
	return fmt.Sprintf("cannot use %s %s: %v; recover it from the bucket's versions or a backup, or add --skip %s to restore the partition %s",
		what, e.Key, e.Err, e.Key, without)
}

func (e *UnusableError) Unwrap() error { return e.Err }

// blame attributes an error to a key, if the key's object has caused it.
func blame(err error, key string, isPoint bool) error {
	if point.Unusable(err) {
		return &UnusableError{Key: key, Point: isPoint, Err: err}
	}
	return err
}

// partition is the restore of one partition.
type partition struct {
	*execution
	topic  *Topic
	number int
	id     core.PartitionID
	log    *transfer.Writer
	keys   []point.Key // its restore points, oldest first

	source   *source   // nil if the log is empty
	epoch    core.Term // the highest that the bucket is known to have
	warnings []Warning
}

func (p *partition) warn(format string, args ...any) {
	p.warnings = append(p.warnings, Warning{Topic: p.topic.Name, Partition: p.number, Text: fmt.Sprintf(format, args...)})
}

func (p *partition) warnOfLoss(format string, args ...any) {
	p.warn(format, args...)
	p.warnings[len(p.warnings)-1].Loss = true
}

func (p *partition) skips(key string) bool { return slices.Contains(p.options.Skip, key) }

// download gets an object and passes it to check. The object is corrupt only if it is so in two downloads.
func (p *partition) download(ctx context.Context, key string, size int64, check func([]byte) error) (err error) {
	for range 2 {
		var b []byte
		if b, err = get(ctx, p.options.Store, key, size, point.BytesMax); err == nil {
			err = check(b)
		}
		if !errors.Is(err, object.ErrCorrupt) {
			break
		}
	}
	return err
}

// install writes the partition's log, and returns the leader epoch in which it continues.
//
// Every log ends with a restored frame, even an empty one. Partitions come back from different
// moments, and the frame moves their counters past any value that another partition remembers.
func (p *partition) install(ctx context.Context) (core.Term, error) {
	if err := p.installNewest(ctx); err != nil {
		return 0, err
	}
	if err := p.storeHold(ctx); err != nil {
		return 0, err
	}
	epoch, ok := p.Snapshot.State.EpochAfterRestore(p.id, p.epoch)
	if !ok {
		return 0, errors.New("it has run out of leader epochs")
	}
	restored := format.AppendOpening(nil, []core.NodeID{p.options.Config.Broker.NodeID}, true)
	if err := p.appendFrame(p.log, format.FrameMembership, epoch, restored); err != nil || p.dry() {
		return epoch, err
	}
	return epoch, errors.Join(p.Files.SyncDir(p.log.Dir), p.Files.SyncDir(path.Dir(p.log.Dir)))
}

// installNewest installs the best restore point. If a live cluster has replaced that in the meantime, it
// starts over.
func (p *partition) installNewest(ctx context.Context) (err error) {
	for lists := 1; ; lists++ {
		p.warnings = nil
		if p.source, err = p.chooseSource(ctx); p.source != nil && err == nil {
			err = p.installSource(ctx, p.source)
		}
		if !errors.Is(err, core.ErrObjectMissing) || lists == listsMax {
			return err
		}
		keys, listErr := p.listPoints(ctx, p.id)
		if listErr != nil || len(keys) == 0 || slices.Equal(keys, p.keys) {
			return cmp.Or(listErr, err)
		}
		p.keys = keys
	}
}

// installSource writes a restore point to the log, after the objects that the log needs locally. It
// then copies the restore point to the new cluster's prefix, so that the new cluster can itself be
// restored before it has uploaded anything.
func (p *partition) installSource(ctx context.Context, s *source) error {
	for e := s.Next(); e != nil; e = s.Next() {
		s.downloaded = append(s.downloaded, object.HeldObject(e.StoredName()))
		if name := e.Key(p.id); p.skips(name) {
			s.Skip()
		} else if err := p.installObject(ctx, s, e); err != nil {
			return blame(err, name, false)
		}
	}
	if err := p.log.Write(s.Last()); err != nil {
		return blame(err, s.Key.Key, true)
	}
	if err := p.log.Finish(s.State()); err != nil {
		return err
	}
	if s.Manifest != nil && s.Manifest.Offloads && (p.dry() || p.options.Verify) {
		if err := p.checkOffloaded(ctx, s); err != nil {
			return err
		}
	}
	for _, page := range s.newPages {
		if err := p.put(ctx, page.Entry.Key(p.id), page.Data); err != nil {
			return err
		}
	}
	spare := s.PointName
	spare.Nonce ^= 1
	for _, name := range []object.PointName{s.PointName, spare} {
		if err := p.put(ctx, object.PointKey(p.clusterID, p.id, name), s.encoded); err != nil {
			return err
		}
	}
	return nil
}

// installObject downloads the source's next object or page.
func (p *partition) installObject(ctx context.Context, s *source, e *object.Entry) error {
	if e.IsPage() {
		entries, err := p.readPage(ctx, s, e)
		if err == nil {
			s.Replace(entries)
		}
		return err
	}
	return p.download(ctx, e.Key(p.id), e.Size, func(b []byte) error {
		piece, err := s.Read(b)
		if err != nil {
			return err
		}
		return p.log.Write(piece)
	})
}

// newLog returns the writer of a partition's directory.
func (x *execution) newLog(topic *core.Topic, number int, id core.PartitionID) *transfer.Writer {
	return &transfer.Writer{Files: x.Files, Dir: format.PartitionDir(topic.ID, core.PartitionNumber(number)),
		SegmentBytes: int64(topic.Config.SegmentBytes),
		Header: format.FileHeader{Kind: format.FileSegment, DirectoryID: x.directoryID, Topic: topic.ID,
			Partition: id, Number: core.PartitionNumber(number), Segment: 1, Salt: x.salt()}}
}

// appendFrame appends a frame without records, which may be the log's first.
func (x *execution) appendFrame(log *transfer.Writer, kind format.FrameKind, term core.Term,
	payload []byte) error {
	piece, at := &transfer.Piece{Frames: make([]byte, format.FrameHeaderBytes)}, log.Next
	if at.Index == 0 {
		at.Index = 1
		piece.First = at
	}
	h := format.FrameHeader{Kind: kind, Partition: log.Header.Partition, Index: at.Index, Term: term,
		BaseOffset: at.Offset, Bytes: uint32(len(payload)), PayloadCRC: proto.CRC(payload),
		AppendTime: x.Now.UnixNano()}
	h.Put(piece.Frames)
	piece.Frames = append(piece.Frames, payload...)
	return log.Write(piece)
}
