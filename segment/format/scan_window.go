package format

import (
	"fmt"
	"io"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// ScanWindow reads a file through one reused buffer in large aligned reads. A block that can't be read
// fails only the views that overlap it, until the next Reset.
type ScanWindow struct {
	r      io.ReaderAt
	Size   int64
	buf    []byte // the window's memory
	ahead  int    // minimum size of the next read; 0 means ScanWindowBytes
	start  int64  // file position of buf[0], block aligned
	have   int    // valid bytes of buf
	failed failedBlocks
}

// Reset switches to another file and keeps the buffer.
func (w *ScanWindow) Reset(r io.ReaderAt, size int64) {
	*w = ScanWindow{r: r, Size: size, buf: w.buf}
}

// Exhausted reports whether more than ScanUnreadableMax blocks have failed. A caller that continues after
// errors should give up then.
func (w *ScanWindow) Exhausted() bool { return len(w.failed) > ScanUnreadableMax }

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
// the next call that moves the window. If a block among them can't be read, View returns no bytes and an
// ErrUnreadable. That error also wraps a *BlockError, unless the file is shorter than its size.
func (w *ScanWindow) View(at int64, n int) ([]byte, error) {
	b := w.viewWithZeros(at, n)
	if failed := w.failed.within(at, at+int64(len(b))); len(failed) > 0 && len(b) > 0 {
		return nil, failed[0].err
	}
	return b, nil
}

// viewWithZeros is like View, but has zeros in place of the blocks in w.failed.
func (w *ScanWindow) viewWithZeros(at int64, n int) []byte {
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
		w.refill(b, from+got, asked, err)
	}
}

// refill retries a failed read block by block. Beyond the bytes that were asked for, it ends the window at the
// first failure, because each one can take the device's timeout.
func (w *ScanWindow) refill(b []byte, got, asked int, err error) {
	for from := got &^ (core.DiskAlignment - 1); from < len(b); from += core.DiskAlignment {
		block := b[from:min(from+core.DiskAlignment, len(b))]
		position := w.start + int64(from)
		n, e := 0, err
		if !w.Exhausted() {
			n, e = w.r.ReadAt(block, position)
		}
		if n == len(block) {
			continue
		}
		missing := e == nil || e == io.EOF
		if missing {
			e = fmt.Errorf("the file ends at byte %d, although its size is %d", position+int64(n), w.Size)
		} else {
			e = &BlockError{Position: position, Err: e}
		}
		clear(block)
		w.failed.add(failedBlock{position: position, err: fmt.Errorf("%w: %w", ErrUnreadable, e), missing: missing})
		if from+len(block) >= asked {
			w.have = from + len(block)
			return
		}
	}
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
