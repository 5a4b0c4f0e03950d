package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// testHost returns a host with a fast disk, 2 shards, 2 reactors, and the /proc and /sys of a file
// in testdata.
func testHost(t *testing.T, tree string) *host {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/" + tree + ".txtar")
	if err != nil {
		t.Fatal(err)
	}
	root := make(fstest.MapFS)
	for _, f := range archive.Files {
		root[f.Name] = &fstest.MapFile{Data: f.Data}
	}
	config, faults := core.ParseConfig(nil, core.Machine{CPUs: 4, MemoryBytes: 2 * core.GiB})
	if faults != nil {
		t.Fatal(faults)
	}
	return &host{config: &config, root: root,
		disk: disk{dir: "/data/pulsemq", exists: true, device: "259:0", free: 100 * core.GiB,
			speed: &DiskSpeed{FsyncP50Millis: 0.05, FsyncMaxMillis: 1, WriteMegabytesPerSecond: 2000}},
		connections: func(descriptors int) (int, error) {
			if descriptors < 100 {
				return 0, errors.New("too few")
			}
			return descriptors / 2, nil
		}}
}

func withFile(name, text string) func(*host) {
	return func(h *host) { h.root.(fstest.MapFS)[name] = &fstest.MapFile{Data: []byte(text)} }
}

func inDir(dir string) func(*host) { return func(h *host) { h.disk.dir = dir } }

func onPartition(h *host) {
	h.disk.device = "8:2"
	h.root.(fstest.MapFS)["sys/dev/block/8:2"] = &fstest.MapFile{Mode: fs.ModeSymlink,
		Data: []byte("../../devices/pci0/block/sda/sda2")}
}

// onBtrfs puts the data on a btrfs file system with some drives. The first is named nvme0n1 and pool.
func onBtrfs(source string, drives ...string) func(*host) {
	return func(h *host) {
		onPartition(h)
		h.disk.device = "0:31"
		withFile("proc/self/mounts", source+" / btrfs rw 0 0\n")(h)
		withFile("sys/fs/btrfs/1234/devices/nvme0n1/dm/name", "pool\n")(h)
		for i, number := range drives {
			withFile(fmt.Sprintf("sys/fs/btrfs/1234/devices/nvme%dn1/dev", i), number+"\n")(h)
		}
	}
}

func withJournal(d disk) func(*host) {
	return func(h *host) { h.config.Storage.JournalDir, h.journal = d.dir, &d }
}

func TestSuitableHostGetsNoAdvice(t *testing.T) {
	for _, c := range testHost(t, "server").check().Checks {
		if c.Status != OK || c.Advice != "" {
			t.Errorf("want ok without advice, got %+v", c)
		}
	}
}

// A sandbox may hide any file in /proc and /sys. That is no reason to give advice.
func TestMissingFilesAreNoProblem(t *testing.T) {
	h := testHost(t, "server")
	h.root = fstest.MapFS{}
	if r := h.check(); r.Has(Warning) || r.Has(Failed) || !r.Has(Skipped) {
		t.Errorf("want skipped checks and no problems, got %+v", r.Checks)
	}
}

func TestAdvice(t *testing.T) {
	const status, cgroup = "proc/self/status", "sys/fs/cgroup/system.slice/"
	rejected := func(errno syscall.Errno) func(*host) {
		return func(h *host) { h.uring = fmt.Errorf("io_uring: %w", errno) }
	}
	for _, c := range []struct {
		tree   string
		change func(*host)
		check  string
		want   Status
		says   string
	}{
		{"container", rejected(syscall.EPERM), "io_uring", Warning, "seccomp profile"},
		{"container", rejected(syscall.ENOMEM), "io_uring", Warning, "locked-memory"},
		{"server", rejected(syscall.ENOSYS), "io_uring", Warning, "Linux 5.11"},
		{"server", rejected(syscall.ENOSYS), "direct-io", OK, "supported"},
		{"container", func(h *host) {
			rejected(syscall.EPERM)(h)
			withFile("proc/sys/kernel/io_uring_disabled", "2\n")(h)
			h.config.Storage.Disk = core.DiskUring
		}, "io_uring", Failed, "sysctl"},
		{"container", func(h *host) { h.config.Storage.Disk = core.DiskPosix }, "locked-memory",
			Skipped, "only with io_uring"},

		{"server", func(h *host) { h.disk = disk{err: syscall.EROFS} }, "data-dir", Failed,
			"read-only"},
		{"server", func(h *host) { h.disk = disk{err: syscall.EROFS} }, "fsync", Skipped, "unusable"},
		{"server", func(h *host) { h.disk.free = 100 * core.MiB }, "data-dir", Failed, "min-free"},
		{"server", func(h *host) { h.disk.free, h.disk.exists = core.GiB, false }, "data-dir",
			Warning, "Provide 4.0 GiB"},
		{"server", func(h *host) { h.disk.free, h.disk.journals = core.GiB, 512*core.MiB }, "data-dir",
			Warning, "Provide 3.5 GiB"},
		{"server", func(h *host) { h.disk.free, h.disk.journals = core.GiB, core.GiB }, "data-dir", OK, "1.0 GiB free"},
		{"server", func(h *host) { h.config.Storage.DataDir = "a\x1b[2J" }, "data-dir", OK,
			`"a\x1b[2J"`},

		{"server", withJournal(disk{dir: "/data/pulsemq2", exists: true}), "journal-dir", OK, "xfs"},
		{"server", func(h *host) {
			h.disk.device = "259:0"
			withJournal(disk{dir: "/data/pulsemq2", exists: true, device: "259:0"})(h)
		}, "journal-dir", Warning, "on the same drive"},
		{"server", withJournal(disk{dir: "/wal"}), "journal-dir", Failed, "does not exist"},
		{"server", withJournal(disk{dir: "/wal", exists: true, err: syscall.EROFS}), "journal-dir",
			Failed, "read-only"},
		{"server", withJournal(disk{dir: "/data/pulsemq/wal", exists: true}), "journal-dir", Failed,
			"inside the data directory"},
		{"server", withJournal(disk{dir: "/tmp/wal", exists: true}), "journal-dir", Failed,
			"only in memory"},
		{"server", withJournal(disk{dir: "/wal", exists: true, speed: &DiskSpeed{FsyncP50Millis: 8}}),
			"fsync", Warning, "in the journal directory"},

		{"server", inDir("/data"), "file-system", OK, "xfs"},
		{"server", inDir("/database"), "file-system", OK, "ext4"},
		{"server", inDir("/tmp/mq"), "file-system", Failed, "only in memory"},
		{"server", inDir("/mnt/old disk/mq"), "file-system", Failed, "nobarrier"},
		{"server", inDir("/mnt/trim"), "file-system", Warning, "fstrim"},
		{"server", inDir("/tank"), "file-system", Warning, "copy-on-write"},
		{"server", inDir("/mnt/nfs"), "file-system", Warning, "nfs4"},
		{"container", nil, "file-system", Failed, "Mount a volume"},

		{"server", func(h *host) { h.disk.direct = syscall.EINVAL }, "direct-io", Warning,
			"page cache"},
		{"server", func(h *host) { h.disk.speed.FsyncP50Millis = 8 }, "fsync", Warning, "p50 8.00 ms"},
		{"server", func(h *host) { h.disk.speed.WriteMegabytesPerSecond = 125 }, "bandwidth", Warning,
			"125 MB/s"},

		{"server", nil, "write-cache", OK, "write-through"},
		{"server", onPartition, "write-cache", OK, "write-back with FUA; commits flush the cache"},
		{"server", func(h *host) { onPartition(h); h.config.Storage.TrustFUA = true }, "write-cache", OK,
			"commits rely on FUA"},
		{"server", func(h *host) {
			onPartition(h)
			withFile("sys/devices/pci0/block/sda/queue/fua", "0\n")(h)
			withJournal(disk{dir: "/wal", exists: true, device: "259:0"})(h)
		}, "write-cache", OK, "without FUA, so each fsync flushes the whole cache; journal: write-through"},
		{"server", withFile("sys/dev/block/259:0/queue/write_cache", "write back\n"), "write-cache", OK,
			"doesn't report FUA"},
		{"container", nil, "write-cache", Skipped, "unknown"},
		{"server", onBtrfs("/dev/nvme0n1", "259:0"), "write-cache", OK, "write-through"},
		{"server", onBtrfs("/dev/mapper/pool", "259:0"), "write-cache", OK, "write-through"},
		{"server", onBtrfs("/dev/nvme0n1", "259:0", "8:2"), "write-cache", Warning, "write-back with FUA; commits may rely on FUA"},
		{"server", onBtrfs("/dev/other", "259:0"), "write-cache", Warning, "unknown; commits may rely on FUA"},
		{"server", func(h *host) { onBtrfs("/dev/nvme0n1", "8:2")(h); h.config.Storage.TrustFUA = true }, "write-cache", OK,
			"storage.trust-fua is on"},
		{"server", func(h *host) {
			onPartition(h)
			h.disk.device = "259:0"
			withFile("proc/self/mounts", "/dev/nvme0n1 / xfs rw 0 0\n/dev/sda2 /wal f2fs rw 0 0\n")(h)
			withJournal(disk{dir: "/wal", exists: true, device: "8:2"})(h)
		}, "write-cache", Warning, "can't add flushes on f2fs"},

		{"server", nil, "cpus", OK, "4 CPUs on 2 cores and 1 NUMA node, for 2 shards and 2 reactors"},
		{"container", nil, "cpus", OK, "64 CPUs on 64 cores"},
		{"server", withFile(status, "Cpus_allowed_list:\t0-2,4\n"), "cpus", Warning, "2 NUMA nodes"},
		{"server", withFile(status, "Cpus_allowed_list:\t0,4\n"), "cpus", Warning, "at most 2"},
		{"server", withFile(status, "Cpus_allowed_list:\t5\n"), "cpus", Warning, "at least 2 CPUs"},
		{"server", withFile("sys/devices/system/cpu/isolated", "0-7\n"), "cpus", Warning, "a CPU that is not isolated"},
		{"server", withFile("sys/devices/system/cpu/isolated", "1-7\n"), "cpus", OK, "isolcpus has 3 of the CPUs"},
		{"container", nil, "cpu-quota", Warning, "1.5 CPUs"},
		{"server", withFile(cgroup+"cpu.max", "25000 50000\n"), "cpu-quota", Warning, "0.5 CPUs"},
		{"server", withFile(cgroup+"cpu.max", "400000 100000\n"), "cpu-quota", OK, "covers all allowed CPUs "},

		{"container", nil, "memory", OK, "1.0 GiB of 2.0 GiB"},
		{"container", func(h *host) { h.config.Memory.Limit = 2 * core.GiB }, "memory", Warning,
			"Lower memory.limit"},
		{"container", func(h *host) { h.config.Broker.Shards, h.config.Broker.Reactors = 16, 8 }, "memory", Warning,
			"fewer threads"},
		{"server", withFile(cgroup+"memory.max", "536870912\n"), "memory", Failed, "of 512 MiB"},
		{"server", withFile(cgroup+"memory.high", "536870912\n"), "memory", Warning, "of 512 MiB (MemoryHigh="},
		{"container", nil, "huge-pages", Warning, "Write madvise"},
		{"server", withFile(status, "THP_enabled:\t0\n"), "huge-pages", Warning, "this process"},
		{"container", nil, "open-files", Warning, "2048 of 10000 connections"},
		{"server", withFile("proc/self/limits", "Max open files  64  64  files\n"), "open-files",
			Failed, "ulimit -n"},
		{"container", nil, "locked-memory", Warning, "64KiB, but some kernels need 512KiB"},
		{"server", withFile("proc/self/limits", "Max locked memory  unlimited  unlimited  bytes\n"),
			"locked-memory", OK, "unlimited"},
	} {
		h := testHost(t, c.tree)
		if c.change != nil {
			c.change(h)
		}
		var got Check
		for _, check := range h.check().Checks {
			if check.Name == c.check {
				got = check
			}
		}
		if got.Status != c.want || !strings.Contains(got.Detail+" "+got.Advice, c.says) {
			t.Errorf("%s, %s: want %s with %q, got %+v", c.tree, c.check, c.want, c.says, got)
		}
	}
}

func TestMountWarningDoesNotHideASharedDrive(t *testing.T) {
	h := testHost(t, "server")
	withJournal(disk{dir: "/mnt/trim", exists: true, device: h.disk.device})(h)
	got := h.checkJournalDir()
	for _, want := range []string{"discard", "fstrim", "same drive", "another drive"} {
		if got.Status != Warning || !strings.Contains(got.Detail+" "+got.Advice, want) {
			t.Errorf("want a warning with %q, got %+v", want, got)
		}
	}
}

func TestJournalBytesCountsOnlyJournals(t *testing.T) {
	dir := fstest.MapFS{
		format.JournalPath(2, 0, 1): {Data: make([]byte, 3)},
		format.JournalPath(2, 1, 1): {Data: make([]byte, 4)},
		"topics/a/b":                {Data: make([]byte, 100)},
	}
	if got := journalBytes(dir); got != 7 {
		t.Errorf("got %d bytes, want 7", got)
	}
}
