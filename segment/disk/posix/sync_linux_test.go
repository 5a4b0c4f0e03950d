package posix

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/drive"
)

// recordSyncs runs do, and returns the synchronous writes and fdatasyncs that it made.
func recordSyncs(t *testing.T, do func() error) string {
	t.Helper()
	var calls []string
	realSync, realWrite := fdatasync, pwriteFlags
	defer func() { fdatasync, pwriteFlags = realSync, realWrite }()
	fdatasync = func(fd int) error {
		calls = append(calls, "fsync")
		return realSync(fd)
	}
	pwriteFlags = func(fd int, buf []byte, offset int64, flags int) (int, error) {
		if flags&unix.RWF_DSYNC != 0 {
			calls = append(calls, "dsync")
		}
		return realWrite(fd, buf, offset, flags)
	}
	if err := do(); err != nil {
		t.Fatal(err)
	}
	return strings.Join(calls, " ")
}

func TestWorkerThreadsSyncAsTheDriveRequires(t *testing.T) {
	var system unix.Statfs_t
	if err := unix.Statfs(t.TempDir(), &system); err != nil {
		t.Fatal(err)
	}
	if system.Type != unix.EXT4_SUPER_MAGIC && system.Type != unix.XFS_SUPER_MAGIC {
		t.Skip("the temporary directory is not on ext4 or XFS")
	}
	for _, c := range []struct {
		options                DirOptions
		commit, sync, afterDir string
	}{
		{DirOptions{Direct: true, Cache: drive.WriteThrough}, "dsync", "fsync", ""},
		{DirOptions{Direct: true, Cache: drive.WriteBack}, "dsync", "fsync", ""},
		{DirOptions{Direct: true, Cache: drive.WriteBackFUA}, "fsync", "fsync fsync", "fsync"},
		{DirOptions{Direct: true, Cache: drive.WriteBackFUA, TrustFUA: true}, "dsync", "fsync", ""},
		{DirOptions{Cache: drive.WriteBackFUA}, "dsync", "fsync fsync", "fsync"},
	} {
		c.options.Lock = true
		dir, err := OpenDir(t.TempDir(), c.options)
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		file := dir.Execute(&core.DiskOp{Kind: core.DiskCreate, Path: "a", File: 1}, nil)
		defer file.Close()
		blocking, err := dir.FS().Create("b")
		if err != nil {
			t.Fatal(err)
		}
		defer blocking.Close()
		execute := func(op core.DiskOp) func() error {
			return func() error { dir.Execute(&op, file); return op.Err }
		}
		check := func(what, want string, do func() error) {
			if got := recordSyncs(t, do); got != want {
				t.Errorf("%+v: %s makes the calls %q, want %q", c.options, what, got, want)
			}
		}
		page := zeros[:core.DiskAlignment]
		check("a write", "", execute(core.DiskOp{Kind: core.DiskWrite, Buf: page}))
		check("a sync", c.sync, execute(core.DiskOp{Kind: core.DiskSync}))
		check("a commit", c.commit, execute(core.DiskOp{Kind: core.DiskWrite, Buf: page, Sync: true}))
		check("a drain", "fsync", execute(core.DiskOp{Kind: core.DiskSync, Drain: true}))
		check("a directory's sync", c.afterDir, execute(core.DiskOp{Kind: core.DiskSyncDir, Path: "."}))
		check("a blocking sync", c.sync, blocking.Sync)
	}
}
