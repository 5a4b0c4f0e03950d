package dir

import (
	"errors"
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// pieceBytes is the size of one read or write.
const pieceBytes = 256 << 10

// pieces holds the buffers between requests and files. Go aligns an allocation of this size to a page.
var pieces = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

// SharedDisk is the broker's own disk. If the bucket is on it too, puts go through its scheduler.
type SharedDisk struct {
	Dir string // a directory on the disk
	// Write calls write when it may write some bytes. With fsync, they must not stay in the disk's cache.
	Write func(bytes int64, write func(fsync bool) error) error
}

// transfer moves an object to or from its file, one piece at a time. It bypasses the page cache where
// it can. Otherwise an fsync would send a whole object to the disk at once, and if the broker uses the
// same disk, its producers would wait for all of it.
type transfer struct {
	file   *os.File
	direct bool
}

func newTransfer(file *os.File) *transfer { return &transfer{file, setDirect(file, true)} }

// move runs a read or a write. If direct I/O rejects it, as it does the unaligned end of an object, the
// transfer continues through the page cache.
func (t *transfer) move(at func([]byte, int64) (int, error), b []byte, position int64) (int, error) {
	n, err := at(b, position)
	if t.direct && errors.Is(err, syscall.EINVAL) && setDirect(t.file, false) {
		t.direct = false
		return at(b, position)
	}
	return n, err
}

// write copies data into the file, which is empty.
func (t *transfer) write(data io.Reader, disk *SharedDisk) error {
	shared := disk != nil && sameDevice(t.file, disk.Dir)
	piece := pieces.Get().(*[pieceBytes]byte)
	defer pieces.Put(piece)
	for position := int64(0); ; position += pieceBytes {
		n, err := io.ReadFull(data, piece[:])
		if err == io.EOF {
			return nil
		} else if err != nil && err != io.ErrUnexpectedEOF {
			return err
		}
		write := func(fsync bool) error {
			_, err := t.move(t.file.WriteAt, piece[:n], position)
			if err == nil && fsync {
				err = t.file.Sync()
			}
			return err
		}
		if shared {
			err = disk.Write(int64(n), write)
		} else {
			err = write(false)
		}
		if err != nil {
			return err
		}
	}
}

// read copies the file from one position to another, or to its end, and returns the number of bytes.
func (t *transfer) read(data io.Writer, from, to int64) (total int, err error) {
	piece := pieces.Get().(*[pieceBytes]byte)
	defer pieces.Put(piece)
	for from < to {
		start := from &^ (core.DiskAlignment - 1)
		size := min((to-start+core.DiskAlignment-1)&^(core.DiskAlignment-1), pieceBytes)
		n, err := t.move(t.file.ReadAt, piece[:size], start)
		end := min(start+int64(n), to)
		if err != nil && err != io.EOF {
			return total, err
		} else if end <= from {
			break
		}
		if _, err := data.Write(piece[from-start : end-start]); err != nil {
			return total, err
		}
		total, from = total+int(end-from), end
	}
	return total, nil
}
