package mem

import (
	"fmt"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// fileBytesMax is the maximum file size, the same as on ext4 with 4 KiB blocks.
const fileBytesMax = 16 << 40

// Operations on open files, shared by both views. The caller holds the lock.

func (s *FS) read(n *node, path string, p []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, syscall.EINVAL
	}
	fault := s.matchRange(core.DiskRead, path, offset, offset+int64(len(p)))
	if err := fault.failure(); err != nil {
		return 0, err
	}
	done := n.file.readAt(p, offset)
	if fault != nil && fault.Action == FaultFlip && done > 0 {
		fault.flip(p[:done])
	}
	return done, nil
}

func (s *FS) write(n *node, path string, p []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, syscall.EINVAL
	}
	if offset > fileBytesMax-int64(len(p)) {
		return 0, syscall.EFBIG
	}
	if fits := max(0, s.fileBytes-offset); fits < int64(len(p)) {
		// Like the kernel, write the part that fits.
		if fits == 0 {
			return 0, syscall.EFBIG
		}
		n, err := s.write(n, path, p[:fits], offset)
		if err == nil {
			err = syscall.EFBIG
		}
		return n, err
	}
	fault := s.match(core.DiskWrite, path)
	if err := fault.failure(); err != nil {
		return 0, err
	}
	if err := s.reserveSpace(n, offset, int64(len(p))); err != nil {
		return 0, err
	}
	if fault != nil {
		switch fault.Action {
		case FaultFlip:
			p = slices.Clone(p)
			fault.flip(p)
		case FaultShort:
			stored := min(fault.Bytes, len(p)-1)
			n.file.writeAt(p[:stored], offset)
			return stored, core.ErrShortWrite
		case FaultTear:
			n.file.writeAt(p[:min(fault.Bytes, len(p))], offset)
			return 0, fault.error()
		}
	}
	n.file.writeAt(p, offset)
	if err := fault.lateFailure(); err != nil {
		return 0, err
	}
	return len(p), nil
}

// sync calls persist, unless a fault for syncs applies.
func (s *FS) sync(n *node, path string, persist func()) error {
	fault := s.match(core.DiskSync, path)
	if err := fault.failure(); err != nil {
		n.file.failSync()
		return err
	}
	if fault == nil || fault.Action != FaultSkipSync {
		persist()
	}
	return fault.lateFailure()
}

func (s *FS) allocate(n *node, path string, offset, length int64) error {
	if offset < 0 || length <= 0 {
		return syscall.EINVAL
	}
	if offset > s.fileBytes-length {
		return syscall.EFBIG
	}
	return s.change(core.DiskAllocate, path, func() error {
		if err := s.reserveSpace(n, offset, length); err != nil {
			return err
		}
		n.file.allocate(offset, length)
		return nil
	})
}

func (s *FS) truncate(n *node, path string, size int64) error {
	if size < 0 {
		return syscall.EINVAL
	}
	return s.change(core.DiskTruncate, path, func() error {
		s.used -= n.file.truncate(size) * pageBytes
		return nil
	})
}

func (s *FS) closeNode(n *node, path string) error {
	err := s.fail(core.DiskClose, path)
	n.opens-- // a failed close still closes the file
	s.reclaim(n)
	return err
}

// reserveSpace reserves space for a range, or reports that the disk is full.
func (s *FS) reserveSpace(n *node, offset, length int64) error {
	bytes := n.file.pagesNew(offset, length) * pageBytes
	if bytes > 0 && s.used+bytes > s.capacity {
		return syscall.ENOSPC
	}
	s.used += bytes
	return nil
}

// onFile does an operation on an open file. With losesFUA, a synchronous write is as volatile as any other.
func (s *FS) onFile(op *core.DiskOp, n *node, path string, losesFUA bool) (err error) {
	switch op.Kind {
	case core.DiskRead:
		op.N, err = s.read(n, path, op.Buf, op.Offset)
	case core.DiskWrite:
		if op.N, err = s.write(n, path, op.Buf, op.Offset); err == nil && op.Sync && !losesFUA {
			err = s.sync(n, path, func() { n.file.syncRange(op.Offset, op.Offset+int64(op.N)) })
		}
	case core.DiskSync:
		err = s.sync(n, path, func() {
			if !op.Drain {
				n.file.sync()
			}
		})
	case core.DiskAllocate:
		err = s.allocate(n, path, op.Offset, op.Length)
	case core.DiskTruncate:
		err = s.truncate(n, path, op.Length)
	case core.DiskClose:
		err = s.closeNode(n, path)
	}
	return err
}

// wrap adds the attempted operation to an error, as the other drivers do.
func wrap(op *core.DiskOp, err error) error {
	if err == nil || err == core.ErrShortWrite {
		return err
	}
	if op.Path != "" {
		return fmt.Errorf("disk: %s %q: %w", op.Kind, op.Path, translateError(err))
	}
	return fmt.Errorf("disk: %s file %d at %d: %w", op.Kind, op.File, op.Offset, translateError(err))
}
