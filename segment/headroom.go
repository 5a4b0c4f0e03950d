package segment

// headroomBytes is how far entries without records may go beyond a limit. The last one may exceed it.
const headroomBytes = 256 << 10

// headroom lets a leader's entries without records pass a limit that has been reached.
//
// Waiting batches take any room as soon as there is some. Offset commits, transaction markers and manifests
// are retried less often, so they might not get in for as long as producers saturate the log.
type headroom struct {
	inUse bool  // the limit was reached at the last check
	used  int32 // bytes since there last was room
}

// rejects reports whether an entry must wait.
func (h *headroom) rejects(limitReached, control bool) bool {
	if h.inUse = limitReached; !limitReached {
		h.used = 0
		return false
	}
	return !control || h.used >= headroomBytes
}

func (h *headroom) charge(bytes int) {
	if h.inUse {
		h.used = int32(min(int(h.used)+bytes, headroomBytes))
	}
}
