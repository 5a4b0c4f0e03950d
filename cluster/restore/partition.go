package restore

import (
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

// installPartition writes a partition's log, and returns the leader epoch in which it continues.
//
// Every log ends with a restored frame, even an empty one. Partitions come back from different
// moments, and the frame moves their counters past any value that another partition remembers.
func (x *execution) installPartition(ctx context.Context, t *Topic, number int) (core.Term, error) {
	id := t.Partitions[number].ID
	log := x.newLog(t.Topic, number, id)
	if t.Points[number].Key != "" {
		if err := x.installNewestPoint(ctx, log, t.Topic, &t.Points[number]); err != nil {
			return 0, err
		}
	}
	epoch, ok := x.Snapshot.State.EpochAfterRestore(id, t.Points[number].Epoch)
	if !ok {
		return 0, errors.New("it has run out of leader epochs")
	}
	restored := format.AppendOpening(nil, []core.NodeID{x.options.Config.Broker.NodeID}, true)
	if err := x.appendFrame(log, format.FrameMembership, epoch, restored); err != nil {
		return 0, err
	}
	return epoch, errors.Join(x.Files.SyncDir(log.Dir), x.Files.SyncDir(path.Dir(log.Dir)))
}

// installNewestPoint installs the restore point with the given key. If a live cluster has replaced
// it in the meantime, it installs the new one, and updates the key.
func (x *execution) installNewestPoint(ctx context.Context, log *transfer.Writer, topic *core.Topic,
	key *point.Key) error {
	for lists := 1; ; lists++ {
		err := x.installPoint(ctx, log, topic, *key)
		if !errors.Is(err, core.ErrObjectMissing) || lists == listsMax {
			return err
		}
		newest, listErr := x.newestPoint(ctx, log.Header.Partition)
		if listErr != nil {
			return listErr
		}
		if newest.Key <= key.Key {
			return err
		}
		*key = newest
	}
}

// installPoint writes a restore point to the log, after the objects that the log needs locally. It
// then copies the restore point to the new cluster's prefix, so that the new cluster can itself be
// restored before it has uploaded anything.
func (x *execution) installPoint(ctx context.Context, log *transfer.Writer, topic *core.Topic,
	key point.Key) error {
	id := log.Header.Partition
	b, err := get(ctx, x.options.Store, key.Key, key.Size, point.BytesMax)
	if err != nil {
		return blame(err, key.Key, true)
	}
	r, err := point.NewReader(topic, id, key.PointName, b)
	if err != nil {
		return blame(err, key.Key, true)
	}
	for e := r.Next(); e != nil; e = r.Next() {
		if name := e.Key(id); slices.Contains(x.options.Skip, name) {
			r.Skip()
		} else if err := x.installObject(ctx, log, r); err != nil {
			return blame(err, name, false)
		}
	}
	if err := log.Write(r.Last()); err != nil {
		return blame(err, key.Key, true)
	}
	if err := log.Finish(r.State()); err != nil {
		return err
	}
	return put(ctx, x.options.Store, object.PointKey(x.dir.ClusterID, id, key.PointName), b)
}

// installObject downloads the reader's next object or page.
func (x *execution) installObject(ctx context.Context, log *transfer.Writer, r *point.Reader) error {
	e := r.Next()
	b, err := get(ctx, x.options.Store, e.Key(log.Header.Partition), e.Size, point.BytesMax)
	if err != nil {
		return err
	}
	piece, err := r.Read(b)
	if piece == nil {
		return err
	}
	return log.Write(piece)
}

// newLog returns the writer of a partition's directory.
func (x *execution) newLog(topic *core.Topic, number int, id core.PartitionID) *transfer.Writer {
	return &transfer.Writer{Files: x.Files, Dir: format.PartitionDir(topic.ID, core.PartitionNumber(number)),
		SegmentBytes: int64(topic.Config.SegmentBytes),
		Header: format.FileHeader{Kind: format.FileSegment, DirectoryID: x.dir.DirectoryID, Topic: topic.ID,
			Partition: id, Number: core.PartitionNumber(number), Segment: 1, Salt: x.dir.Salt()}}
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
