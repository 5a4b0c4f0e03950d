package window

// A record is marked to run alone if its worker disconnected and its next attempt is its last. The
// record may have crashed the worker, or only shared it with one that did. The mark is not stored.

func (w *Window) setAlone(i slot, alone bool) {
	ready := w.setReady(i, false)
	w.block(i).put(classAlone, i, alone)
	w.setReady(i, ready)
}

// ReadyAlone returns the number of ready records that must run alone.
func (w *Window) ReadyAlone() int { return w.readyAlone }

// NextAlone returns the offset of the first such record, which must exist.
func (w *Window) NextAlone() int64 {
	i := w.nextOf(classAlone, w.first)
	for !w.is(classReady, i) {
		i = w.nextOf(classAlone, i+1)
	}
	return w.offsetOf(i)
}

// Running reports whether a record is claimed, or leased to the holder.
func (w *Window) Running(offset int64, holder uint32) bool {
	i, ok := w.lookup(offset)
	return ok && (w.at(i).mark == claimed || w.at(i).mark == leased && w.at(i).tag == holder)
}

// HasLeases reports whether a holder has a lease for which it has not reported an outcome.
func (w *Window) HasLeases(holder uint32) bool {
	for i := range w.all(classLeased) {
		if r := w.at(i); r.mark == leased && r.tag == holder {
			return true
		}
	}
	return false
}
