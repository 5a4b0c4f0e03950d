package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/blockdev"
)

const (
	// A local SSD is well within both limits.
	fsyncSlowMillis   = 2
	writeSlowMBPerSec = 200

	// Journals grow to at most a quarter of the space that is free or already theirs.
	journalShare = 4
)

func (h *host) checkUring() Check {
	switch {
	case h.config.Storage.Disk == core.DiskPosix:
		return skipped("not used with storage.disk=posix")
	case h.uring == nil:
		return ok("available")
	}
	advice := "Use Linux 5.11 or later, with io_uring enabled"
	if disabled := h.read("proc/sys/kernel/io_uring_disabled"); disabled != "" && disabled != "0" {
		advice = "Run sysctl kernel.io_uring_disabled=0 on the host"
	} else if errors.Is(h.uring, unix.ENOMEM) {
		advice = "Raise the locked-memory limit"
	} else if h.field("proc/self/status", "Seccomp:") == "2" {
		advice = "Allow io_uring in the seccomp profile (see deploy/image/seccomp.json)"
	}
	advice += ", or set storage.disk=posix to accept worker threads, which need more CPU time."
	detail := strings.TrimPrefix(h.uring.Error(), "io_uring: ")
	if h.config.Storage.Disk == core.DiskUring {
		return failed(detail, advice)
	}
	return warning(detail, advice)
}

func (h *host) checkDataDir() Check {
	d, storage := &h.disk, &h.config.Storage
	detail := fmt.Sprintf("%q", storage.DataDir)
	if d.err != nil {
		return failed(cannotWrite(storage.DataDir, d.err),
			"Set --data-dir to a directory on a healthy disk that the broker's user can write to.")
	}
	detail += ", " + size(d.free) + " free"
	if !d.exists {
		detail += ", not created yet"
	}
	journals := storage.JournalSize * core.Size(h.config.Broker.Shards)
	switch {
	case d.free <= storage.MinFree:
		return failed(detail, fmt.Sprintf(
			"Free up space. The broker rejects writes below storage.min-free (%v).", storage.MinFree))
	case h.journal == nil && d.journals < journals && (d.free+d.journals)/journalShare < journals:
		return warning(detail, fmt.Sprintf(
			"Provide %s of free space. Otherwise, the journals will be smaller than storage.journal-size.",
			size(journalShare*journals-d.journals)))
	}
	return ok(detail)
}

func (h *host) checkJournalDir() Check {
	d, path := h.journal, h.config.Storage.JournalDir
	switch {
	case d.dir != "" && !d.exists:
		return failed(fmt.Sprintf("%q does not exist", path),
			"Mount the journal's drive, or create the directory. The broker never creates it.")
	case d.err != nil:
		return failed(cannotWrite(path, d.err),
			"Set storage.journal-dir to a directory on a healthy disk that the broker's user can write to.")
	case h.disk.exists && strings.HasPrefix(d.dir+"/", h.disk.dir+"/"):
		return failed(fmt.Sprintf("%q is inside the data directory", path),
			"Set storage.journal-dir to a directory on another drive, or remove the setting.")
	}
	result := h.checkMount(d.dir, "journal")
	if result.Status == Skipped {
		result = ok("unknown file system")
	}
	if result.Status != Failed && blockdev.ShareDrive(h.root, d.device, h.disk.device) {
		separator := ", "
		if result.Status == Warning {
			separator = "; it is also "
		}
		result = warning(result.Detail+separator+"on the same drive as the data directory",
			strings.TrimSpace(result.Advice+" For lower latency, set storage.journal-dir to a directory on another drive."))
	}
	result.Detail = fmt.Sprintf("%q, %s free, %s", path, size(d.free), result.Detail)
	return result
}

func cannotWrite(path string, err error) string {
	if inPath := new(fs.PathError); errors.As(err, &inPath) {
		err = inPath.Err // its path is not quoted
	}
	return fmt.Sprintf("cannot write to %q: %v", path, err)
}

func (h *host) checkFileSystem() Check { return h.checkMount(h.disk.dir, "data") }

// checkMount checks the file system of a directory. role is "data" or "journal".
func (h *host) checkMount(dir, role string) Check {
	_, kind, options := h.mountOf(dir)
	const local = "Use a local ext4 or XFS file system."
	switch {
	case kind == "":
		return skipped("unknown")
	case kind == "tmpfs" || kind == "ramfs":
		return failed(kind+" keeps data only in memory", local)
	case slices.Contains(options, "nobarrier") || slices.Contains(options, "barrier=0"):
		return failed(kind+" is mounted without write barriers, so fsync doesn't flush the drive's cache",
			"Remove the mount option nobarrier or barrier=0.")
	case kind == "overlay":
		return failed("overlay, which is deleted with the container",
			"Mount a volume at the "+role+" directory.")
	case kind == "btrfs" || kind == "zfs" || kind == "bcachefs":
		return warning(kind+" is copy-on-write, so the broker can stop when the disk is full", local)
	case kind != "ext4" && kind != "xfs":
		return warning(fmt.Sprintf("%q is untested, and may not honor fsync or file locks", kind), local)
	case slices.Contains(options, "discard"):
		return warning(kind+" is mounted with discard, which slows writes while files are deleted",
			"Remove the mount option, and run fstrim at a quiet time.")
	}
	return ok(kind)
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountOf returns the source, type and options of the file system that holds an absolute path.
func (h *host) mountOf(path string) (source, kind string, options []string) {
	longest := 0
	for line := range strings.Lines(h.read("proc/self/mounts")) {
		fields := strings.Fields(line) // device, mount point, type, options
		if len(fields) < 4 || path == "" {
			continue
		}
		// If two mounts have the same mount point, the later one hides the earlier one.
		point := strings.TrimSuffix(mountEscapes.Replace(fields[1]), "/") + "/"
		if strings.HasPrefix(path+"/", point) && len(point) >= longest {
			longest, source, kind, options = len(point), fields[0], fields[2], strings.Split(fields[3], ",")
		}
	}
	return source, kind, options
}

func (h *host) checkDirectIO() Check {
	switch {
	case h.disk.speed == nil:
		return h.notMeasured()
	case h.disk.direct != nil:
		return warning(fmt.Sprintf("O_DIRECT was refused (%v), so writes use the page cache",
			h.disk.direct), "Use ext4 or XFS, on a disk with sectors of at most 4 KiB.")
	}
	return ok("supported")
}

func (h *host) checkFsync() Check {
	speed, where := h.disk.speed, ""
	if j := h.journal; j != nil && j.exists && j.speed != nil {
		speed, where = j.speed, " in the journal directory"
	}
	if speed == nil {
		return h.notMeasured()
	}
	detail := fmt.Sprintf("p50 %.2f ms, max %.2f ms%s", speed.FsyncP50Millis, speed.FsyncMaxMillis, where)
	if speed.FsyncP50Millis > fsyncSlowMillis {
		return warning(detail,
			"Every sync ack waits this long. Use a local NVMe drive with power-loss protection.")
	}
	return ok(detail)
}

func (h *host) checkBandwidth() Check {
	speed := h.disk.speed
	if speed == nil {
		return h.notMeasured()
	}
	detail := fmt.Sprintf("%.0f MB/s in a short burst of writes", speed.WriteMegabytesPerSecond)
	if speed.WriteMegabytesPerSecond < writeSlowMBPerSec {
		return warning(detail, "With small batches, expect half of this throughput. If you need more, use a faster disk.")
	}
	return ok(detail)
}

func (h *host) notMeasured() Check {
	if h.disk.err != nil {
		return skipped("the data directory is unusable")
	}
	return skipped("too little free space for a test file")
}

// size formats a measured size, which is rarely a whole number of any unit.
func size(bytes core.Size) string {
	if bytes < core.GiB {
		return fmt.Sprintf("%d MiB", int64(bytes/core.MiB))
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/float64(core.GiB))
}
