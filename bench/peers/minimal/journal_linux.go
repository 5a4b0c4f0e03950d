package minimal

import (
	"os"
	"syscall"
)

const blockBytes, journalBytes = 4096, 64 << 20

// A journal is a file that is filled once and then overwritten in a loop, so that no write allocates blocks.
type journal struct {
	file     *os.File
	position int64
	unsynced []byte // aligned for direct I/O; a turn reads less than its capacity
}

func (j *journal) open(name string) (err error) {
	if j.file, err = os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY|syscall.O_DIRECT|syscall.O_DSYNC, 0o600); err != nil {
		return err
	}
	if j.unsynced, err = syscall.Mmap(-1, 0, journalBytes, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE); err != nil {
		return err
	}
	return j.sync()
}

// sync returns when the unsynced bytes are on disk.
func (j *journal) sync() error {
	padded := (len(j.unsynced) + blockBytes - 1) / blockBytes * blockBytes
	if j.position+int64(padded) > journalBytes {
		j.position = 0
	}
	_, err := j.file.WriteAt(j.unsynced[:padded], j.position)
	j.position, j.unsynced = j.position+int64(padded), j.unsynced[:0]
	return err
}
