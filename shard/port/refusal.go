package port

import (
	"errors"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

// overloadWaitMillis is what OVERLOADED asks a client to wait: some turns of the
// disk, so that a full queue has moved on when it comes back.
const overloadWaitMillis = 20

// Refusals that need no text of their own are made once: an overloaded shard
// must not allocate for each request that it refuses. They are never changed.
var (
	errOverloadedStore = Overloaded("the broker's disk write queues are full")
	errOverloadedFiles = Overloaded("the broker is out of file descriptors")
	errOverloadedShare = Overloaded("the partition has reached its memory limit (producer.partition-max)")
	ErrOverloadedTotal = Overloaded("the broker is out of memory for incoming batches")
	errOverloadedDisk  = Overloaded("the broker cannot start a disk read: too many are in progress, or it is out of memory or file descriptors")

	ErrShuttingDown = &proto.Error{Code: proto.CodeShuttingDown,
		Text: "the broker is shutting down"}
	// Of what is no produce. A change of the metadata or a trim may have been written.
	ErrTimedOutRequest = &proto.Error{Code: proto.CodeTimedOut,
		Text: "the request timed out; it may still take effect"}

	errStorageFull = &proto.Error{Code: proto.CodeStorageFull,
		Text: "the disk is full, so nothing was stored: add disk space, or trim or delete topics that you no longer need"}
	errFollowersFull = &proto.Error{Code: proto.CodeStorageFull,
		Text: "the disks of too many replicas are full, so nothing was stored: add disk space, or trim or delete topics that you no longer need"}
)

func Overloaded(text string) *proto.Error {
	return &proto.Error{Code: proto.CodeOverloaded,
		Text: text + "; the request had no effect, try again shortly", WaitMs: overloadWaitMillis}
}

// StorageError turns what the store says into an answer.
func StorageError(err error) *proto.Error {
	corrupt, damaged := errors.AsType[*segment.CorruptError](err)
	switch {
	case errors.Is(err, replica.ErrFollowersFull):
		return errFollowersFull
	case errors.Is(err, core.ErrDiskFull):
		return errStorageFull
	case errors.Is(err, segment.ErrStoreBusy):
		return errOverloadedStore
	case errors.Is(err, core.ErrDiskFiles): // such as of a look-up that needs a segment's index
		return errOverloadedFiles
	case errors.Is(err, segment.ErrStoreStopping):
		return ErrShuttingDown
	case errors.Is(err, segment.ErrLogFollows):
		return proto.CodeNotLeader.Errorf("this node is no longer the partition's leader: refresh the metadata")
	case errors.Is(err, segment.ErrLogDropped):
		return proto.CodeUnknownTopic.Errorf("the topic was deleted")
	case damaged:
		e := proto.CodeCorruptRecord.Errorf("%v", corrupt)
		e.Damage = &proto.DamagedRange{BaseOffset: int64(corrupt.Start),
			NextOffset: int64(corrupt.Next)}
		return e
	}
	return proto.CodeStorageError.Errorf("disk error: %v; nothing was acknowledged, try again",
		err)
}
