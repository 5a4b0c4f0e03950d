package doctor

import (
	"io/fs"
	"path"
)

// checkWriteCache reports how the drives make a write durable. It never warns: most cloud volumes have
// a write-back cache, and the fsync check shows whether that is slow.
func (h *host) checkWriteCache() Check {
	detail, known := h.describeCache(h.disk.device)
	if j := h.journal; j != nil && j.exists && j.device != h.disk.device {
		journal, journalKnown := h.describeCache(j.device)
		detail, known = "data: "+detail+"; journal: "+journal, known || journalKnown
	}
	if !known {
		return skipped(detail)
	}
	return ok(detail)
}

// describeCache describes the write cache of the block device with the given major:minor number.
func (h *host) describeCache(device string) (text string, known bool) {
	queue := h.queueDir(device)
	switch cache, fua := h.read(queue+"/write_cache"), h.read(queue+"/fua"); {
	case cache == "write through":
		return "write-through, so commits need neither a flush nor FUA", true
	case cache != "write back":
		return "unknown", false
	case fua == "1":
		return "write-back with FUA, so a commit can bypass the cache", true
	case fua == "0":
		return "write-back without FUA, so each fsync flushes the whole cache", true
	}
	return "write-back, and the kernel doesn't report FUA", true
}

// queueDir returns the sysfs directory of a block device's queue. A partition uses its drive's queue.
func (h *host) queueDir(device string) string {
	const devices = "sys/dev/block"
	dir := path.Join(devices, device)
	if target, err := fs.ReadLink(h.root, dir); err == nil && h.read(dir+"/partition") != "" {
		dir = path.Dir(path.Join(devices, target))
	}
	return dir + "/queue"
}
