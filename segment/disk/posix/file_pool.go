package posix

import "sync"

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
	list  [filePoolMax]*File // a ring, by the time of closing
	first int
	count int
}

// get returns a closed File.
func (s *filePool) get() *File {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.count <= filePoolReuseDelay {
		return &File{}
	}
	file := s.list[s.first]
	s.list[s.first] = nil
	s.first = (s.first + 1) % filePoolMax
	s.count--
	return file
}

// put adds a closed File to the pool, or leaves it to the garbage collector if the pool is full.
func (s *filePool) put(file *File) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.count < filePoolMax {
		s.list[(s.first+s.count)%filePoolMax] = file
		s.count++
	}
}
