package core

import "errors"

// DiskOpKind is the type of a DiskOp.
type DiskOpKind uint8

const (
	// DiskOpen opens the existing file at Path for reading and writing, and sets File. Length is
	// how much of the file will be overwritten.
	DiskOpen DiskOpKind = iota + 1
	// DiskCreate creates a file at Path and sets File. It fails if Path exists.
	DiskCreate
	// DiskClose closes File.
	DiskClose
	// DiskRead fills Buf from File at Offset. Reading past the end is a short read: N < len(Buf),
	// no error.
	DiskRead
	// DiskWrite writes Buf to File at Offset. A partial write is continued, and fails with
	// ErrShortWrite if retries cannot complete it.
	DiskWrite
	// DiskSync makes File's written data durable (fdatasync).
	DiskSync
	// DiskAllocate reserves and zeroes [Offset, Offset+Length) of File, extending the file if
	// needed.
	DiskAllocate
	// DiskTruncate sets File's size to Length.
	DiskTruncate
	// DiskRemove unlinks Path.
	DiskRemove
	// DiskRename moves Path to PathNew, replacing it.
	DiskRename
	// DiskSyncDir makes the entries of the directory Path durable.
	DiskSyncDir
	// DiskMakeDir creates the directory Path and any missing parents.
	DiskMakeDir
)

var diskOpNames = [...]string{
	DiskOpen: "open", DiskCreate: "create", DiskClose: "close", DiskRead: "read",
	DiskWrite: "write",
	DiskSync:  "sync", DiskAllocate: "allocate", DiskTruncate: "truncate", DiskRemove: "remove",
	DiskRename: "rename", DiskSyncDir: "sync directory", DiskMakeDir: "create directory",
}

// String names the kind for errors and logs.
func (k DiskOpKind) String() string {
	if int(k) < len(diskOpNames) && diskOpNames[k] != "" {
		return diskOpNames[k]
	}
	return "unknown operation"
}

// DiskLane says who waits for a chain of operations. A driver never makes a chain wait for one in another lane.
type DiskLane uint8

const (
	// LaneOther is for everything that no acknowledgment waits for.
	LaneOther DiskLane = iota
	// LaneJournal is for the journal's writes and fsyncs.
	LaneJournal
	// LaneDirect is for batches that bypass the journal.
	LaneDirect
	// DiskLanes is the number of lanes.
	DiskLanes
)

// FileID names an open file of one Disk. Zero is no file.
type FileID int32

// DiskAlignment is the required alignment of buffers, offsets and lengths in reads and writes,
// because files are opened with O_DIRECT.
const DiskAlignment = 4096

var (
	// ErrShortWrite reports a write that was still incomplete after retries.
	ErrShortWrite = errors.New("short write")
	// ErrDiskCanceled reports an operation that was not tried because one before it in its chain
	// failed.
	ErrDiskCanceled = errors.New("canceled because an earlier disk operation failed")
	// ErrDiskFull reports that the file system has no space left (ENOSPC, EDQUOT).
	ErrDiskFull = errors.New("no space left on device")
	// ErrDiskCopyOnWrite reports that the file system is copy-on-write and does not overwrite in
	// place.
	ErrDiskCopyOnWrite = errors.New("the file system does not overwrite in place (copy-on-write)")
	// ErrTooManyFiles reports that no file can be opened because there are too many (EMFILE,
	// ENFILE).
	ErrTooManyFiles = errors.New("out of file descriptors")
)

// DiskOp is one disk operation. Its owner embeds or reuses it to avoid allocations in steady state.
// It belongs to the Disk from Submit until Complete.
type DiskOp struct {
	Kind    DiskOpKind
	File    FileID
	Path    string // relative to the data directory, with '/' as separator
	PathNew string
	Buf     []byte // 4 KiB aligned for reads and writes
	Offset  int64
	Length  int64

	// Sync makes a DiskWrite durable before it completes, with one disk command if the disk allows.
	// Unlike DiskSync, it does nothing for earlier writes to the file. It is meant for overwriting blocks
	// that are already durable: a write that changes the file's metadata needs a DiskSync.
	Sync bool

	// Drain lets a DiskSync skip the file's metadata. It then only moves earlier writes out of the
	// caches, so that they don't delay another file's fsync. It makes nothing durable.
	Drain bool

	// Lane applies to the whole chain, and is read from its first operation.
	Lane DiskLane

	// Next is started only after this operation has succeeded in full; when this
	// one fails, everything after it in the chain gets ErrDiskCanceled.
	Next *DiskOp

	// Owner is notified when the operation completes, whether or not it succeeded.
	Owner DiskOwner

	N   int   // bytes read or written
	Err error // nil, one of the errors above, or an OS error that wraps syscall.Errno
}

// DiskOwner handles completed operations, on the shard that submitted them.
type DiskOwner interface {
	Complete(op *DiskOp)
}

// Disk is a shard's interface to its files. It never blocks and never calls back: completions are
// delivered by the loop that drives the shard.
type Disk interface {
	// Submit queues op and the operations chained after it. If there is no room, it queues nothing
	// and returns false, and the caller retries on its next turn.
	Submit(op *DiskOp) bool
}

// DiskDriver is the loop's side of a Disk. All calls come from the shard's thread.
type DiskDriver interface {
	Disk
	// Flush passes the submitted operations to the kernel without waiting.
	Flush() error
	// Reap stores completed operations in out and returns their number. The caller then passes
	// each to its store's Complete, which calls Owner.Complete.
	Reap(out []*DiskOp) int
	// Pending is the number of operations submitted and not yet reaped.
	Pending() int
	// Park waits until an operation completes, the driver's Waker is kicked, or the timeout
	// expires. The timeout is in nanoseconds, and unlimited if negative. Park flushes first and may
	// return early. The caller must call PrepareToPark on the Waker and recheck its queues before
	// Park, and call Unpark afterward.
	Park(timeout int64) error
	// Close releases the driver; nothing may be pending.
	Close() error
}
