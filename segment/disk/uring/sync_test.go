//go:build linux

package uring

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	iouring "github.com/iceber/iouring-go/syscall"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/drive"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// newDriveBench returns a bench on ext4 or XFS, on a drive with the given cache.
func newDriveBench(t *testing.T, cache drive.Cache, trustFUA bool) *bench {
	var system unix.Statfs_t
	if err := unix.Statfs(t.TempDir(), &system); err != nil {
		t.Fatal(err)
	}
	if system.Type != unix.EXT4_SUPER_MAGIC && system.Type != unix.XFS_SUPER_MAGIC {
		t.Skip("the temporary directory is not on ext4 or XFS")
	}
	return newBenchWith(t, posix.DirOptions{Direct: true, Cache: cache, TrustFUA: trustFUA})
}

// requests plays the kernel for a chain, and returns what the driver asked it to do.
func (b *bench) requests(ops ...*core.DiskOp) string {
	b.submit(ops...)
	var names []string
	for k := b.kernel; k.prepared() > 0; {
		var results []int32
		for at := k.sqTail - uint32(k.prepared()); at != k.sqTail; at++ {
			entry := (*struct {
				opcode        uint8
				_             [23]byte
				length, flags uint32
			})(unsafe.Pointer(&k.sqes[at&uint32(len(k.sqes)-1)]))
			name := "write"
			if entry.opcode == iouring.IORING_OP_FSYNC {
				name = "fsync"
			} else if entry.flags&unix.RWF_DSYNC != 0 {
				name = "dsync"
			}
			names, results = append(names, name), append(results, int32(entry.length))
		}
		for i, slot := range b.withhold() {
			b.chooseResult(slot, results[i])
		}
	}
	b.reap(len(ops))
	return strings.Join(names, " ")
}

func TestIOUringSyncsAsTheDriveRequires(t *testing.T) {
	for _, c := range []struct {
		cache        drive.Cache
		trustFUA     bool
		commit, sync string
	}{
		{drive.WriteThrough, false, "dsync", "write fsync write"},
		{drive.WriteBack, false, "dsync", "write fsync write"},
		{drive.WriteBackFUA, false, "write fsync", "write fsync fsync write"},
		{drive.WriteBackFUA, true, "dsync", "write fsync write"},
	} {
		b := newDriveBench(t, c.cache, c.trustFUA)
		commit := b.write(0, 1)
		commit.Sync = true
		if got := b.requests(commit); got != c.commit {
			t.Errorf("%+v: a commit makes the requests %q", c, got)
		}
		sync := &core.DiskOp{Kind: core.DiskSync, File: b.file}
		if got := b.requests(b.write(0, 1), sync, b.write(0, 2)); got != c.sync {
			t.Errorf("%+v: a sync between two writes makes the requests %q", c, got)
		}
	}
}

func TestSyncFailsIfEitherFsyncFails(t *testing.T) {
	for _, results := range [][]int32{{-int32(syscall.EIO)}, {0, -int32(syscall.EIO)}} {
		b := newDriveBench(t, drive.WriteBackFUA, false)
		sync := &core.DiskOp{Kind: core.DiskSync, File: b.file}
		b.submit(sync)
		for _, result := range results {
			b.chooseResult(b.withhold()[0], result)
		}
		if b.reap(1); !errors.Is(sync.Err, syscall.EIO) {
			t.Errorf("after the results %v, the error is %v, want EIO", results, sync.Err)
		}
	}
}
