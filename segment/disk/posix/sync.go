package posix

import "github.com/pulsemq/pulsemq/core"

// This file decides which system calls make data durable (ADR 4). On a drive that claims to support FUA
// (force unit access), Linux relies on that flag in two places:
//
//   - A direct write with RWF_DSYNC gets the flag and no flush. The broker uses an fsync instead.
//   - An fsync that changes metadata ends with the file system's commit record, which gets the flag and no
//     later flush. The broker adds a second fsync, which flushes the first one's record.

// syncRules describe a file system and its drive.
type syncRules struct {
	// native is set on ext4 and XFS, which honor RWF_DSYNC. Other file systems are not trusted with it: FUSE,
	// for example, passes the flag to a server that may ignore it.
	native bool
	// avoidFUA is set if the kernel may rely on FUA, and the operator doesn't.
	avoidFUA bool
}

// SyncsWrites reports whether RWF_DSYNC makes a write to a driver's file durable. If not, the write
// needs an fsync. The kernel flushes after a write through the page cache in any case.
func (f *File) SyncsWrites() bool { return f.rules.native && !(f.rules.avoidFUA && f.dir.direct) }

// SyncsTwice reports whether an operation is a DiskSync that needs a second fsync. A synchronous write
// never does, because it changes no metadata.
func (f *File) SyncsTwice(op *core.DiskOp) bool {
	return f.rules.avoidFUA && op.Kind == core.DiskSync && !op.Drain
}

// SyncFD returns the descriptor on which a DiskSync calls fdatasync.
//
// On ext4 and XFS, an fdatasync of an unchanged file flushes the disk's cache, and doesn't commit the
// file system's journal. That is enough to drain direct writes, so a drain uses the lock file.
func (f *File) SyncFD(op *core.DiskOp) int {
	if op.Drain && f.rules.native && f.dir.direct && f.dir.lock != nil {
		return f.dir.writeFD
	}
	return f.fd
}

// Sync makes the file's data and size durable.
func (f *File) Sync() error { return translateError(f.sync(&core.DiskOp{Kind: core.DiskSync})) }

// sync runs the fsyncs that an operation needs.
func (f *File) sync(op *core.DiskOp) error {
	err := syncData(&File{path: f.path, fd: f.SyncFD(op), owner: f.owner})
	if err == nil && f.SyncsTwice(op) {
		err = syncData(f)
	}
	return err
}

// flushMetadata follows the fsync of a directory. It uses the lock file, because a second fsync of the
// directory may not reach the drive.
func (f *Dir) flushMetadata(path string) error {
	if !f.rules.avoidFUA || f.lock == nil {
		return nil
	}
	return syncData(&File{path: path, fd: f.writeFD, owner: f.writeLock})
}

// AvoidsFUA reports whether the broker adds flushes in this directory, so as not to rely on FUA.
func (f *Dir) AvoidsFUA() bool { return f.rules.avoidFUA }
