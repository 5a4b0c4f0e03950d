package posix

import "github.com/pulsemq/pulsemq/core"

const (
	// vectorMax and vectorBytesMax limit the adjacent writes that become one system call.
	vectorMax      = 16
	vectorBytesMax = 2 << 20
)

// worker is a goroutine that runs the chains of one lane.
type worker struct {
	driver  *Driver
	buffers [vectorMax][]byte
}

// run returns when the queue is closed.
func (w *worker) run(queue <-chan *core.DiskOp) {
	for op := range queue {
		w.runChain(op)
		w.driver.waker.Kick()
	}
}

func (w *worker) runChain(op *core.DiskOp) {
	d, failed := w.driver, false
	written := 0 // bytes of op and its successors that a vectored write has stored
	for op != nil {
		next := op.Next // the owner may use op again as soon as it is in done
		var file *File
		if failed {
			op.Err = core.ErrDiskCanceled
		} else if UsesFile(op.Kind) {
			if file = d.table.Get(op.File); written == 0 {
				written, op.Err = w.writeAdjacent(op, file)
			}
		}
		switch {
		case op.Err != nil:
		case written > 0 && written >= len(op.Buf):
			op.N, written = len(op.Buf), written-len(op.Buf)
		default: // this also repeats a partial write, which reveals why it was short
			file, written = d.dir.Execute(op, file), 0
		}
		failed = op.Err != nil
		d.done <- completion{op, file}
		d.ready.Add(1)
		op = next
	}
}

// writeAdjacent combines the adjacent writes that a chain starts with, because each direct write would wait
// for the disk. It returns the bytes written, which are 0 if there is nothing to combine.
func (w *worker) writeAdjacent(first *core.DiskOp, file *File) (int, error) {
	buffers, bytes := w.buffers[:0], 0
	for op := first; op != nil && len(buffers) < vectorMax; op = op.Next {
		if op.Kind != core.DiskWrite || op.Sync || op.File != first.File ||
			op.Offset != first.Offset+int64(bytes) || bytes+len(op.Buf) > vectorBytesMax {
			break
		}
		buffers, bytes = append(buffers, op.Buf), bytes+len(op.Buf)
	}
	defer clear(buffers)
	if len(buffers) < 2 {
		return 0, nil
	}
	n, err := pwritev(file.fd, buffers, first.Offset)
	if shouldRetry(err, 0) {
		return 0, nil
	}
	return n, WrapError(first, err)
}
