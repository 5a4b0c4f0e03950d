package posix

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// filePoolMax bounds how many closed Files are kept.
	filePoolMax = 64
	// filePoolReuseDelay keeps a closed File from being reused until this many others have been
	// closed. Code that uses a File just after closing it then gets an error instead of accessing
	// another file.
	filePoolReuseDelay = 32
)

// filePool is a pool of closed Files for reuse. It is safe for concurrent use.
type filePool struct {
	lock  sync.Mutex
	files core.Queue[*File] // by the time of closing
}

// get returns a closed File.
func (s *filePool) get() *File {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.files.Len() <= filePoolReuseDelay {
		return &File{}
	}
	return s.files.Pop()
}

// put adds a closed File to the pool, or leaves it to the garbage collector if the pool is full.
func (s *filePool) put(file *File) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.files.Len() < filePoolMax {
		s.files.Push(file)
	}
}
