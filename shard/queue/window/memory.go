package window

// These estimate the heap of both of a leader's copies of a window. Only the serving copy has a gate.
const (
	// MemoryBytesMin is what even an empty window counts as. It pays for the blocks that SlotsMin records
	// can spread over, so a window can always hold that many.
	MemoryBytesMin = 16 << 10
	SlotsMin       = 32

	blockMemoryBytes      = 2 * (blockSlots*24 + 128)
	gateMemoryBytes       = blockSlots * 8 // for each block
	keyMemoryBytes        = 40
	backlogMemoryBytes    = 64
	waitingMemoryBytes    = 16 // for each record that its key blocks
	deadRangeMemoryBytes  = 2 * 32
	errorMemoryBytes      = 2 * 24 // for each last error, in addition to its size in a snapshot
	sharedTextMemoryBytes = 2 * 64
)

// MemoryBytes estimates the heap that a leader needs for the window.
func (w *Window) MemoryBytes() int {
	bytes := len(w.blocks)*blockMemoryBytes + len(w.deadRanges)*deadRangeMemoryBytes + 2*(w.TextBytes()+w.KeyFilter.Bytes()+
		w.Filters.Bytes()+len(w.Spans)*ArchiveSpanBytes)
	bytes += len(w.errors.byOffset)*errorMemoryBytes + len(w.errors.texts)*sharedTextMemoryBytes
	if g := w.gate; g != nil {
		bytes += len(w.blocks)*gateMemoryBytes + int(g.last)*keyMemoryBytes + len(g.backlogs)*backlogMemoryBytes +
			g.waiting*waitingMemoryBytes
	}
	return max(bytes, MemoryBytesMin)
}

// SpareSlots returns how many records the window can add without more memory.
func (w *Window) SpareSlots() int { return len(w.blocks)*blockSlots - int(w.high) }
