package format

import (
	"fmt"
	"io"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// ScanWindow reads a file through one reused buffer in large aligned reads. A
// block that the device does not give reads as zeros and is remembered, so that
// an error costs its own range only.
type ScanWindow struct {
	r          io.ReaderAt
	Size       int64
	buf        []byte // the window's memory
	ahead      int    // how much the next read takes at least; 0: ScanWindowBytes
	start      int64  // file position of buf[0], a multiple of the disk's unit
	have       int    // valid bytes of buf
	Err        error  // the last read error
	Unreadable int    // how many blocks were not given
	badFirst   int64  // positions of the first and last such block
	BadLast    int64
}

// Reset begins another file and keeps the memory.
func (w *ScanWindow) Reset(r io.ReaderAt, size int64) {
	*w = ScanWindow{r: r, Size: size, buf: w.buf, badFirst: -1, BadLast: -1}
}

// windowBuffers holds buffers of ScanWindowBytes. A startup scans many files, one window each.
var windowBuffers = sync.Pool{New: func() any { return new([ScanWindowBytes]byte) }}

func newWindowBuffer(n int) []byte {
	if n > ScanWindowBytes/2 && n <= ScanWindowBytes {
		return windowBuffers.Get().(*[ScanWindowBytes]byte)[:]
	}
	return make([]byte, n)
}

// Release lets another window use this one's memory. Bytes that View returned are no longer valid.
func (w *ScanWindow) Release() {
	if len(w.buf) == ScanWindowBytes {
		windowBuffers.Put((*[ScanWindowBytes]byte)(w.buf))
	}
	w.buf, w.have = nil, 0
}

// windowAheadMin is what a window that is read here and there begins with: the disk's unit.
// Small frames of thousands of partitions lie between each other in the journal, and most
// of what is read beside one would be read for nothing.
const windowAheadMin = core.DiskAlignment

// Sparse makes the reads small until they follow one another.
func (w *ScanWindow) Sparse() { w.ahead = windowAheadMin }

// View returns n bytes from a position, fewer at the file's end. The bytes are
// good until the next call that leaves the window.
func (w *ScanWindow) View(at int64, n int) []byte {
	if at >= w.Size || n <= 0 {
		return nil
	}
	n = int(min(int64(n), w.Size-at))
	if at < w.start || at+int64(n) > w.start+int64(w.have) {
		w.fill(at, n)
	}
	from := int(at - w.start)
	return w.buf[from : from+n]
}

// fill reads the window that begins at the block of a position.
func (w *ScanWindow) fill(at int64, n int) {
	start := at &^ (core.DiskAlignment - 1)
	least := ScanWindowBytes
	if w.ahead != 0 {
		if start >= w.start && start <= w.start+int64(w.have) {
			w.ahead = min(2*w.ahead, ScanWindowBytes)
		} else {
			w.ahead = windowAheadMin
		}
		least = w.ahead
	}
	asked := int(AlignUp(at+int64(n)) - start)
	want := max(asked, min(least, int(min(AlignUp(w.Size-start), 1<<30))))
	if want > asked {
		// What was asked for is read whatever the file says of itself, but ahead only what was
		// written.
		behind := start + int64(asked)
		if from, to := w.extent(behind); from > behind {
			want = asked
		} else {
			want = max(asked, int(min(int64(want), AlignUp(to)-start)))
		}
	}
	var kept []byte // of a frame whose beginning is in the window
	if start >= w.start && start < w.start+int64(w.have) {
		kept = w.buf[start-w.start : w.have]
	}
	if len(w.buf) < want {
		w.buf = newWindowBuffer(want)
	}
	from := copy(w.buf, kept)
	w.start = start
	w.have = int(min(int64(want), w.Size-start))
	b := w.buf[:w.have]
	if got, err := w.r.ReadAt(b[from:], start+int64(from)); from+got < len(b) {
		w.refill(b, from+got, err)
	}
}

// refill reads block by block what one read did not give.
func (w *ScanWindow) refill(b []byte, got int, err error) {
	for from := got &^ (core.DiskAlignment - 1); from < len(b); from += core.DiskAlignment {
		block := b[from:min(from+core.DiskAlignment, len(b))]
		n, e := 0, err
		if w.Unreadable <= ScanUnreadableMax {
			n, e = w.r.ReadAt(block, w.start+int64(from))
		}
		if n == len(block) {
			continue
		}
		if e == nil || e == io.EOF {
			e = fmt.Errorf("the file ends at byte %d, although its size is %d", w.start+int64(from+n), w.Size)
		}
		clear(block)
		w.Err = e
		position := w.start + int64(from)
		if position > w.BadLast {
			w.Unreadable++
			w.BadLast = position
		}
		if w.badFirst < 0 {
			w.badFirst = position
		}
	}
}

// isUnreadable says whether [at, end) reaches in among the blocks that were not given.
func (w *ScanWindow) isUnreadable(at, end int64) bool {
	return w.badFirst >= 0 && end > w.badFirst && at < w.BadLast+core.DiskAlignment
}

// extentFile is a file that knows where something was written.
type extentFile interface {
	// Extent is the first range at or behind a position, [start, end), that may hold
	// something else than zeros; empty, at the file's size, when there is none.
	Extent(position int64) (start, end int64, err error)
}

// extent is such a range: what was reserved and never written need not be read to know
// that it is zeros.
func (w *ScanWindow) extent(at int64) (start, end int64) {
	f, ok := w.r.(extentFile)
	if !ok || at >= w.Size {
		return at, w.Size
	}
	start, end, err := f.Extent(at)
	if err != nil || start < at || end < start {
		return at, w.Size
	}
	return min(start, w.Size), min(end, w.Size)
}
