package doctor

import "github.com/pulsemq/pulsemq/segment/disk/drive"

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
	cache := drive.Inspect(h.root, device)
	commits := "; commits flush the cache (storage.trust-fua is off)"
	if !cache.NeedsFlush(h.config.Storage.TrustFUA) {
		commits = "; commits rely on FUA (storage.trust-fua is on)"
	}
	switch cache {
	case drive.WriteThrough:
		return "write-through, so commits need neither a flush nor FUA", true
	case drive.WriteBack:
		return "write-back without FUA, so each fsync flushes the whole cache", true
	case drive.WriteBackFUA:
		return "write-back with FUA" + commits, true
	case drive.WriteBackUnreported:
		return "write-back, and the kernel doesn't report FUA" + commits, true
	}
	return "unknown", false
}
