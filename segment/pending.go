package segment

import "github.com/pulsemq/pulsemq/core"

// pendingFramesMax limits how many frames of a partition may be waiting to become durable. Beyond
// it, appends return ErrStoreBusy. Small frames reach this limit long before they reach
// flush.bytes, so an fsync is requested at half the limit, whatever the durability setting.
const pendingFramesMax = 4096

const (
	frameWritten   uint8 = 1 << iota // in the journal or in the segment, not necessarily synced
	frameDurable                     // synced
	frameJournaled                   // went through the journal
	frameOpening                     // opens a term: counts as written only when durable
)

// pendingFrame is a frame that is not durable yet.
type pendingFrame struct {
	next  core.Offset // the offset after the frame
	at    int64       // monotonic, when it was appended
	bytes uint32
	flags uint8
}

// pendingRing holds a log's frames in index order, starting at the first that is not durable. It
// grows as needed and is released when the partition is idle.
type pendingRing struct {
	frames  []pendingFrame // length is a power of two, or 0
	head    int
	count   int
	written int        // number of leading frames that are written
	first   core.Index // index of the frame at head
}

func (r *pendingRing) at(index core.Index) *pendingFrame {
	return &r.frames[(r.head+int(index-r.first))&(len(r.frames)-1)]
}

func (r *pendingRing) has(index core.Index) bool {
	return index >= r.first && index < r.first+core.Index(r.count)
}

// push appends the frame after the last one.
func (r *pendingRing) push(index core.Index, f pendingFrame) {
	if r.count == 0 {
		r.first = index
	}
	core.Assert(index == r.first+core.Index(r.count), "frames get consecutive indexes")
	if r.count == len(r.frames) {
		r.grow()
	}
	r.count++
	*r.at(index) = f
}

func (r *pendingRing) grow() {
	larger := make([]pendingFrame, max(16, 2*len(r.frames)))
	for i := range r.count {
		larger[i] = r.frames[(r.head+i)&(len(r.frames)-1)]
	}
	r.frames, r.head = larger, 0
}

// mark sets flags on the frames [first, last] that are still pending.
func (r *pendingRing) mark(first, last core.Index, flags uint8) {
	if r.count == 0 {
		return
	}
	first = max(first, r.first)
	last = min(last, r.first+core.Index(r.count)-1)
	for i := first; i <= last; i++ {
		r.at(i).flags |= flags
	}
}

// markJournalSynced marks the frames written through the journal as durable.
func (r *pendingRing) markJournalSynced() {
	for i := range r.count {
		f := &r.frames[(r.head+i)&(len(r.frames)-1)]
		if f.flags&(frameWritten|frameJournaled) == frameWritten|frameJournaled {
			f.flags |= frameDurable
		}
	}
}

// pop removes the first frame.
func (r *pendingRing) pop() {
	r.head = (r.head + 1) & (len(r.frames) - 1)
	r.count--
	r.first++
	if r.written > 0 {
		r.written--
	}
}

// truncate discards the frames at and after an index.
func (r *pendingRing) truncate(index core.Index) {
	if r.count == 0 || index >= r.first+core.Index(r.count) {
		return
	}
	r.count = int(max(index, r.first) - r.first)
	r.written = min(r.written, r.count)
}
