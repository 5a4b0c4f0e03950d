package doctor

import (
	"io/fs"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/segment/disk/drive"
)

// checkWriteCache reports how the drives make a write durable. A write-back cache alone is no reason to
// warn: most cloud volumes have one, and the fsync check shows whether that is slow.
func (h *host) checkWriteCache() Check {
	result := h.checkCache(&h.disk)
	if j := h.journal; j != nil && j.exists && j.device != h.disk.device {
		journal := h.checkCache(j)
		detail := "data: " + result.Detail + "; journal: " + journal.Detail
		if result.Status == Skipped || journal.Status == Warning {
			result = journal
		}
		result.Detail = detail
	}
	return result
}

// checkCache checks the write cache of the drive that holds a directory.
func (h *host) checkCache(d *disk) Check {
	source, kind, _ := h.mountOf(d.dir)
	cache := drive.Inspect(h.root, d.device)
	if kind == "btrfs" {
		cache = h.btrfsCache(source)
	}
	var text string
	switch cache {
	case drive.WriteThrough:
		return ok("write-through, so commits need neither a flush nor FUA")
	case drive.WriteBack:
		return ok("write-back without FUA, so each fsync flushes the whole cache")
	case drive.WriteBackFUA:
		text = "write-back with FUA"
	case drive.WriteBackUnreported:
		text = "write-back, and the kernel doesn't report FUA"
	default:
		if text = "unknown"; kind != "btrfs" {
			return skipped(text)
		}
	}
	switch {
	case h.config.Storage.TrustFUA:
		return ok(text + "; commits rely on FUA (storage.trust-fua is on)")
	case slices.Contains([]string{"", "ext3", "ext4", "xfs", "overlay"}, kind):
		return ok(text + "; commits flush the cache (storage.trust-fua is off)")
	}
	return warning(text+"; commits may rely on FUA, because the broker can't add flushes on "+kind,
		"A drive that ignores FUA can lose acknowledged messages in a power cut. Use ext4 or XFS, or turn off the drive's write cache.")
}

// btrfsCache returns the least safe cache among the drives of the btrfs file system that is mounted from source.
// The device number of a file on btrfs belongs to no drive.
func (h *host) btrfsCache(source string) drive.Cache {
	name := path.Base(source)
	systems, _ := fs.Glob(h.root, "sys/fs/btrfs/*/devices")
	for _, dir := range systems {
		devices, _ := fs.ReadDir(h.root, dir)
		if !slices.ContainsFunc(devices, func(d fs.DirEntry) bool {
			return d.Name() == name || h.read(path.Join(dir, d.Name(), "dm/name")) == name
		}) {
			continue
		}
		worst := drive.WriteThrough
		for _, d := range devices {
			cache := drive.Inspect(h.root, h.read(path.Join(dir, d.Name(), "dev")))
			if cache.NeedsFlush(false) {
				return cache
			} else if cache == drive.WriteBack {
				worst = cache
			}
		}
		return worst
	}
	return drive.Unknown
}
