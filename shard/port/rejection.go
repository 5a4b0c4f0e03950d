package port

import (
	"cmp"
	"errors"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// Errors with fixed text are allocated once, because an overloaded shard must not allocate for each
// request that it rejects. They are never modified.
var (
	errOverloadedStore     = Overloaded("the broker's disk write queues are full")
	errOverloadedFiles     = Overloaded("the broker is out of file descriptors")
	errOverloadedPartition = Overloaded("the partition has reached its memory limit (producer.partition-max)")
	ErrOverloadedTotal     = Overloaded("the broker is out of memory for incoming batches")
	errOverloadedDisk      = Overloaded("the broker cannot start a disk read: too many are in progress, or it is out of memory or file descriptors")

	// ErrDownloading is the error for a request that cannot wait any longer for a download.
	ErrDownloading = Overloaded("the records are in tiered storage, and their download has not finished")

	ErrShuttingDown = &proto.Error{Code: proto.CodeShuttingDown,
		Text: "the broker is shutting down"}
	// ErrTimedOutRequest is the timeout error for requests other than produces. A metadata change
	// or a trim that timed out may still have been written.
	ErrTimedOutRequest = &proto.Error{Code: proto.CodeTimedOut,
		Text: "the request timed out; it may still take effect"}

	// ErrDeposed is the error for a batch that a former leader has appended but not committed.
	ErrDeposed = &proto.Error{Code: proto.CodeTimedOut,
		Text: "the partition's leader changed before the batch was committed; it may or may not be stored, so send it again"}

	errStorageFull = &proto.Error{Code: proto.CodeStorageFull,
		Text: "the disk is full, so this write was rejected: add disk space, or trim or delete topics that you no longer need"}
	errFollowersFull = &proto.Error{Code: proto.CodeStorageFull,
		Text: "the disks of too many replicas are full, so this write was rejected: add disk space, or trim or delete topics that you no longer need"}
)

// Overloaded returns a retriable error for a request that had no effect.
func Overloaded(text string) *proto.Error { return mail.Overloaded(text) }

// StorageError converts a store error to a protocol error.
func StorageError(err error) *proto.Error {
	switch err := err.(type) { // rejections, and reads from tiered storage
	case *proto.Error:
		return err
	case *Download:
		return cmp.Or(err.Failure, ErrDownloading)
	}
	corrupt, isCorrupt := errors.AsType[*segment.CorruptError](err)
	switch {
	case errors.Is(err, replica.ErrFollowersFull):
		return errFollowersFull
	case errors.Is(err, core.ErrDiskFull):
		return errStorageFull
	case errors.Is(err, segment.ErrStoreBusy):
		return errOverloadedStore
	case errors.Is(err, core.ErrTooManyFiles): // such as a lookup that needs a segment's index
		return errOverloadedFiles
	case errors.Is(err, segment.ErrStoreStopping):
		return ErrShuttingDown
	case errors.Is(err, segment.ErrNotLeader):
		return proto.CodeNotLeader.Errorf("this node is no longer the partition's leader: refresh the metadata")
	case errors.Is(err, segment.ErrLogDropped):
		return proto.CodeUnknownTopic.Errorf("the topic was deleted")
	case isCorrupt:
		e := proto.CodeCorruptRecord.Errorf("%v", corrupt)
		e.Damage = &proto.DamagedRange{BaseOffset: int64(corrupt.Start),
			NextOffset: int64(corrupt.Next)}
		return e
	}
	return proto.CodeStorageError.Errorf("disk error: %v; nothing was acknowledged, so try again",
		err)
}

// MirrorTopic returns the error for an ordinary write to a topic that is a mirror.
func MirrorTopic(t *core.Topic) *proto.Error {
	return proto.CodeInvalidRequest.Errorf(
		"topic %s is a read-only mirror of a topic in another cluster: write to the source, or run pulsectl mirror promote to make this topic writable",
		t.Name)
}

// UnlistedGroup returns the error for a queue group that a topic's queue.groups setting doesn't allow.
func UnlistedGroup(code proto.Code, group string, t *core.Topic) *proto.Error {
	return code.Errorf("queue group %s is not in the queue.groups setting of topic %s: correct the group's name, or add the group with pulsectl queue create TOPIC --group GROUP",
		core.Quote(group), t.Name)
}
