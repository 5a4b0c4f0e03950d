package format

import (
	"fmt"
	"io"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// ScanWindow reads a file through one reused buffer in large aligned reads. An unreadable block is
// recorded and reads as zeros, so that an error affects only its own range.
type ScanWindow struct {
	r          io.ReaderAt
	Size       int64
	buf        []byte // the window's memory
	ahead      int    // minimum size of the next read; 0 means ScanWindowBytes
	start      int64  // file position of buf[0], block aligned
	have       int    // valid bytes of buf
	Err        error  // the last read error
	Unreadable int    // number of unreadable blocks
	badFirst   int64  // positions of the first and last such block
	BadLast    int64
	diskFailed bool // a block is unreadable because of an error, and not because the file is too short
}

// Reset switches to another file and keeps the buffer.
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

// windowAheadMin is the initial read size for random access: one disk block. The journal
// interleaves small frames of thousands of partitions, so most of a larger read would be wasted.
const windowAheadMin = core.DiskAlignment

// Sparse keeps reads small until they become sequential.
func (w *ScanWindow) Sparse() { w.ahead = windowAheadMin }

// View returns n bytes from a position, or fewer at the end of the file. The bytes are valid until
// the next call that moves the window.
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
	if want > asked && w.Size > FileHeaderBytes+core.DiskAlignment { // asking costs more than reading one block
		// Always read the requested range, but read ahead only where the file has been written.
		behind := start + int64(asked)
		if from, to := w.extent(behind); from > behind {
			want = asked
		} else {
			want = max(asked, int(min(int64(want), AlignUp(to)-start)))
		}
	}
	var kept []byte // the start of a frame that is already in the window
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

// refill retries a failed read block by block.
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
		} else {
			w.diskFailed = true
		}
		clear(block)
		position := w.start + int64(from)
		if position > w.BadLast {
			w.Unreadable++
			w.BadLast = position
		}
		if w.badFirst < 0 {
			w.badFirst = position
		}
		w.Err = e
		if w.diskFailed {
			w.Err = &BlockError{Position: w.badFirst, Err: e}
		}
	}
}

// isUnreadable reports whether [at, end) overlaps the range of unreadable blocks.
func (w *ScanWindow) isUnreadable(at, end int64) bool {
	return w.badFirst >= 0 && end > w.badFirst && at < w.BadLast+core.DiskAlignment
}

// SparseFile is a file that can report which ranges have been written.
type SparseFile interface {
	// Extent returns the first range [start, end) at or after a position that may contain nonzero
	// data. If there is none, it returns an empty range at the end of the file.
	Extent(position int64) (start, end int64, err error)
}

// extent returns the first range at or after a position that may contain nonzero data. Space that
// was preallocated but never written is known to be zeros without being read.
func (w *ScanWindow) extent(at int64) (start, end int64) {
	f, ok := w.r.(SparseFile)
	if !ok || at >= w.Size {
		return at, w.Size
	}
	start, end, err := f.Extent(at)
	if err != nil || start < at || end < start {
		return at, w.Size
	}
	return min(start, w.Size), min(end, w.Size)
}
